package clients

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// captureLog returns an option that redirects a node's log, and a function that counts the occurrences of a text in it.
func captureLog(t *testing.T) (option func(*broker.Config), count func(string) int) {
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	testkit.Must(t, err)
	t.Cleanup(func() { _ = log.Close() })
	return func(cfg *broker.Config) { cfg.Log = slog.New(slog.NewTextHandler(log, nil)) }, func(text string) int {
		all, err := os.ReadFile(log.Name())
		testkit.Must(t, err)
		return strings.Count(string(all), text)
	}
}

// upstreamToken returns an option that gives a relay its own token, and a function that replaces the token.
func upstreamToken(t *testing.T, token string) (option func(*broker.Config), replace func(string)) {
	file := filepath.Join(t.TempDir(), "token")
	replace = func(token string) { testkit.Must(t, os.WriteFile(file, []byte(token), 0o600)) }
	replace(token)
	return func(cfg *broker.Config) { cfg.Relay.Upstream.TokenFile = file }, replace
}

func grant(action, topic string) string {
	return action + ":stream:" + simcluster.Tenant + "/default/" + topic
}

// addRelayChain starts r1 with the options, and r2 behind it with all permissions.
func (f *kafkaFixture) addRelayChain(options ...func(*broker.Config)) []string {
	first := f.AddRelay("r1", f.Nodes(), append(options, withKafka)...).Start()
	f.AddRelay("r2", []*simcluster.Node{first}, withKafka).Start()
	return []string{"r1", "r2"}
}

func TestPermissionThatARelayLacksIsAnAuthorizationError(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", 1)
		f.createStream("other", 1)
		logged, count := captureLog(t)
		limited, _ := upstreamToken(t, f.Mint(grant("stream.subscribe", "orders")))
		for _, relay := range f.addRelayChain(limited, logged) {
			m, began := f.groupMember(relay, f.Token), time.Now()
			for range 3 {
				p := call[*kmsg.ProduceResponse](m.rawConn, produceRequest("orders", one("a", sequenced(0, 0)))).Topics[0].Partitions[0]
				if wantCode(t, p.ErrorCode, kerr.TopicAuthorizationFailed); !strings.Contains(*p.ErrorMessage, "relay's own token") {
					t.Errorf("%s: message %q", relay, *p.ErrorMessage)
				}
				wantCode(t, m.fetch("other", 0).ErrorCode, kerr.TopicAuthorizationFailed)
				wantCode(t, m.listOffset("other", -1).ErrorCode, kerr.TopicAuthorizationFailed)
				wantCode(t, m.requestID("other"), kerr.GroupAuthorizationFailed)
				wantCode(t, m.commit("other", 0, 0, ""), kerr.GroupAuthorizationFailed)
				wantCode(t, m.offsets("other", 0).ErrorCode, kerr.GroupAuthorizationFailed)
				wantCode(t, m.commit("orders", 0, 0, ""), nil)
				wantCode(t, m.deleteOffset("orders", 0), kerr.GroupAuthorizationFailed)
				wantCode(t, m.deleteGroup(), kerr.GroupAuthorizationFailed)
				wantCode(t, call[*kmsg.DeleteRecordsResponse](m.rawConn, &kmsg.DeleteRecordsRequest{Version: 2, Topics: []kmsg.DeleteRecordsRequestTopic{
					{Topic: "orders", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{}}},
				}}).Topics[0].Partitions[0].ErrorCode, kerr.TopicAuthorizationFailed)
			}
			if took := time.Since(began); took > 5*time.Second {
				t.Errorf("%s: the requests took %v", relay, took)
			}
		}
		// Audit lines repeat the error of each management request.
		const warning = `of the relay" tenant=dev error="the relay's own token or ServiceAccount lacks a permission upstream: `
		for _, action := range []string{"stream.publish", "stream.read", "stream.trim"} {
			equal(t, "warnings about "+action, count(warning+action), 1)
		}
	})
}

func TestExpiredTokenOfARelayIsRetriable(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", 1)
		publish, subscribe := grant("stream.publish", "orders"), grant("stream.subscribe", "orders")
		expiring, renew := upstreamToken(t, f.MintFor(time.Minute, publish, subscribe))
		relays := f.addRelayChain(expiring)
		codes := func(relay string) [4]int16 {
			m := f.groupMember(relay, f.Token)
			return [...]int16{
				call[*kmsg.ProduceResponse](m.rawConn, produceRequest("orders", one("a"))).Topics[0].Partitions[0].ErrorCode,
				m.listOffset("orders", -1).ErrorCode, m.commit("orders", 0, 0, ""), m.fetch("orders", 0).ErrorCode,
			}
		}
		equal(t, "codes", codes("r2"), [4]int16{})
		time.Sleep(3 * time.Minute)
		for _, relay := range relays {
			for i, code := range codes(relay) {
				if err := kerr.ErrorForCode(code); !kerr.IsRetriable(err) && (err != nil || i < 3) { // a fetch may return cached records
					t.Errorf("%s: request %d got %v", relay, i, err)
				}
			}
		}
		renew(f.Mint(publish, subscribe))
		testkit.Eventually(t, "the relay uses the new token", func() bool { return codes("r2") == [4]int16{} })
	})
}

func TestFetchReportsAPermissionThatARelayHasLost(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", 1)
		expiring, renew := upstreamToken(t, f.MintFor(time.Minute, grant("stream.read", "orders")))
		f.AddRelay("r1", f.Nodes(), withKafka, expiring).Start()
		c := f.login("r1", f.Token)
		await := func(want int16) {
			t.Helper()
			for deadline := time.Now().Add(5 * time.Minute); c.fetch("orders", 0).ErrorCode != want; {
				if time.Now().After(deadline) {
					t.Fatalf("no fetch got code %d", want)
				}
			}
		}
		await(0)
		renew(f.MintFor(10*time.Minute, grant("stream.read", "other")))
		await(kerr.TopicAuthorizationFailed.Code)
		renew(f.Mint(grant("stream.read", "orders")))
		time.Sleep(10 * time.Minute)
		c = f.login("r1", f.Token)
		await(0)
	})
}
