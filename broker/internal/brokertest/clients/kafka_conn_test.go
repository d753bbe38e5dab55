package clients

import (
	"encoding/binary"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
)

func topicsOf(resp *kmsg.MetadataResponse) (names []string) {
	for _, t := range resp.Topics {
		names = append(names, *t.Topic)
	}
	return names
}

func TestSASLSelectsTheNamespace(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("a", 1)
		f.createStream("db.schema.table", 1, func(s *admin.StreamSpec) { s.Namespace = "other" })
		for _, tc := range []struct {
			name string
			sasl kgo.Opt
			want string
		}{
			{"PLAIN", asUser("dev", f.Token), "a"},
			{"PLAIN with a namespace", asUser("dev/other", f.Token), "db.schema.table"},
			{"OAUTHBEARER", kgo.SASL(oauth.Auth{Token: f.Token}.AsMechanism()), "a"},
			{"OAUTHBEARER with a namespace", kgo.SASL(oauth.Auth{Token: f.Token, Extensions: map[string]string{"namespace": "other"}}.AsMechanism()), "db.schema.table"},
		} {
			resp, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), f.client(tc.sasl))
			testkit.Must(t, err)
			if got := topicsOf(resp); !slices.Equal(got, []string{tc.want}) {
				t.Errorf("%s: got topics %q, want %q", tc.name, got, tc.want)
			}
		}

		old := f.dial("n1") // after version 0 of the handshake, the token has no request header
		wantCode(t, call[*kmsg.SASLHandshakeResponse](old, &kmsg.SASLHandshakeRequest{Mechanism: "PLAIN"}).ErrorCode, nil)
		message := "\x00dev\x00" + f.Token
		_, err := old.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(message))), message...))
		testkit.Must(t, err)
		_, err = old.readFrame()
		testkit.Must(t, err)
		wantCode(t, old.metadata("a").Topics[0].ErrorCode, nil)
	})
}

func TestUnauthenticatedClientsAreDisconnected(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		for _, message := range []string{"\x00dev\x00wrong", "\x00other\x00" + f.Token, "\x00dev/a/b\x00" + f.Token, "admin\x00dev\x00" + f.Token, ""} {
			c := f.dial("n1")
			wantCode(t, c.authenticate("PLAIN", message).ErrorCode, kerr.SaslAuthenticationFailed)
			c.wantClosed()
		}
		c := f.dial("n1")
		wantCode(t, call[*kmsg.SASLHandshakeResponse](c, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "SCRAM-SHA-256"}).ErrorCode, kerr.UnsupportedSaslMechanism)
		c.wantClosed()

		c = f.dial("n1")
		c.send(&kmsg.MetadataRequest{Version: 12})
		c.wantClosed()

		c, began := f.dial("n1"), time.Now()
		for range 3 { // requests do not extend the time to authenticate
			call[*kmsg.ApiVersionsResponse](c, &kmsg.ApiVersionsRequest{Version: 3})
			time.Sleep(3 * time.Second)
		}
		c.wantClosed()
		if took := time.Since(began); took > 11*time.Second {
			t.Errorf("the connection stayed open for %v", took)
		}
	})
}

func TestNewerApiVersionsRequestCanBeRepeated(t *testing.T) {
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		c := f.dial("n1")
		c.send(&kmsg.ApiVersionsRequest{Version: 5})
		resp := receive[*kmsg.ApiVersionsResponse](c, &kmsg.ApiVersionsRequest{})
		wantCode(t, resp.ErrorCode, kerr.UnsupportedVersion)
		wantCode(t, call[*kmsg.ApiVersionsResponse](c, &kmsg.ApiVersionsRequest{Version: resp.ApiKeys[0].MaxVersion}).ErrorCode, nil)
	})
}

func TestMetadataNamesTheLeaders(t *testing.T) {
	simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", 6)
		f.AwaitInSync()
		st, err := f.Node("n1").Admin().Stream(t.Context(), topicName("t"))
		testkit.Must(t, err)
		for _, n := range f.Members() {
			resp := f.login(n.Name, f.Token).metadata("t", "missing", "bad name")
			wantCode(t, resp.Topics[1].ErrorCode, kerr.UnknownTopicOrPartition)
			wantCode(t, resp.Topics[2].ErrorCode, kerr.InvalidTopicException)
			if len(resp.Brokers) != 3 || len(resp.Topics[0].Partitions) != 6 {
				t.Fatalf("%s reports %+v", n.Name, resp)
			}
			for i, p := range resp.Topics[0].Partitions {
				b := resp.Brokers[slices.IndexFunc(resp.Brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == p.Leader })]
				if want := f.Node(st.Shards[i].Leader).Config.Kafka.Listen; fmt.Sprint(b.Host, ":", b.Port) != want {
					t.Errorf("%s reports leader %v for partition %d, want %s", n.Name, b, i, want)
				}
			}
		}
	})
}

func TestStandaloneBrokerAdvertisesTheTLSServerName(t *testing.T) {
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		equal(t, "host", f.login("n1", f.Token).metadata().Brokers[0].Host, "localhost")
	}, func(cfg *broker.Config) { cfg.Kafka.Advertise = "" })
}
