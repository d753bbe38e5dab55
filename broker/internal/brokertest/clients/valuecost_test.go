package clients

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

const interleavedUsers, keysPerUser = 400, 100

func userKey(n int) []byte {
	return fmt.Appendf(nil, "user%d/%d", n%interleavedUsers, n/interleavedUsers)
}

func userValue(n int) []byte { return fmt.Appendf(nil, "%0200d", n) }

// storeInterleavedKeys creates a stream of 8 MB in which consecutive records belong to different users, and restarts the broker.
func (s *httpSite) storeInterleavedKeys(compacted bool) {
	brokertest.CreateStream(s.t, s.core, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Durable", Compaction: admin.Compaction{Enabled: compacted}})
	p, err := s.core.Client().NewPublisher(brokertest.StreamOf("s"), client.PublisherConfig{})
	testkit.Must(s.t, err)
	for n := range interleavedUsers * keysPerUser {
		_, err := p.Publish(s.t.Context(), client.Message{Key: userKey(n), Payload: userValue(n)})
		testkit.Must(s.t, err)
	}
	testkit.Must(s.t, p.Close(s.t.Context()))
	s.core.Stop()
	s.core.Start()
	time.Sleep(5 * time.Minute) // the cleaner has read the log
}

func (s *httpSite) wantUserValue(c *client.Client, n int) {
	s.t.Helper()
	if e, _, err := c.Value(s.t.Context(), brokertest.StreamOf("s"), userKey(n)); err != nil || string(e.Payload) != string(userValue(n)) {
		s.t.Fatalf("value of %s: got %.20q and error %v, want record %d", userKey(n), e.Payload, err, n)
	}
}

func TestValuesAndTablesReadOnlyWhatTheyNeed(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s := newHTTPSite(t)
		s.storeInterleavedKeys(true)
		c := s.core.Client()
		wantRead := func(what string, limit int64, read func()) {
			t.Helper()
			before := s.core.Disk().BytesRead()
			if read(); s.core.Disk().BytesRead()-before > limit {
				t.Errorf("%s: read %d bytes from the disk, want at most %d", what, s.core.Disk().BytesRead()-before, limit)
			}
		}
		wantRead("the first value after a restart", 2<<20, func() { s.wantUserValue(c, 0) })
		wantRead("a hot key", 0, func() { s.wantUserValue(c, 0) })
		wantRead("the tables of 40 users", 20<<20, func() {
			for user := range 40 {
				table, err := c.OpenTable(t.Context(), brokertest.StreamOf("s"), client.TableConfig{Keys: client.KeyPrefixes(fmt.Sprintf("user%d/", user))})
				testkit.Must(t, err)
				testkit.Must(t, table.WaitSynced(t.Context()))
				if value, _ := table.Get(string(userKey(user))); table.Len() != keysPerUser || string(value) != string(userValue(user)) {
					t.Errorf("table of user %d: got %d keys and the value %.20q, want %d and record %d", user, table.Len(), value, keysPerUser, user)
				}
				table.Close()
			}
		})
	})
}

func TestScansForValuesRunConcurrently(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s := newHTTPSite(t)
		s.storeInterleavedKeys(false)
		s.core.Disk().SetReadLatency(20 * time.Millisecond)
		s.core.Disk().Inject(faultfs.Fault{Op: faultfs.OpWrite, Name: faultfs.HasSuffix(".keys.tmp"), Times: -1})
		c := s.core.Client()
		var reads sync.WaitGroup
		for n := range 16 {
			reads.Go(func() {
				if _, found, err := c.Value(t.Context(), brokertest.StreamOf("s"), userKey(n)); err != nil || !found {
					t.Errorf("value of %s: got found %t and error %v, want the value", userKey(n), found, err)
				}
			})
		}
		reads.Wait()
	})
}

func TestSlowSearchByKeyIsRetryable(t *testing.T) {
	testkit.Long(t)
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.storeInterleavedKeys(false)
		s.core.Disk().SetReadLatency(200 * time.Millisecond)
		s.core.Disk().Inject(faultfs.Fault{Op: faultfs.OpWrite, Name: faultfs.HasSuffix(".keys.tmp"), Times: -1})
		c := s.at.Client()
		_, _, valueErr := c.Value(t.Context(), brokertest.StreamOf("s"), userKey(0))
		_, subscribeErr := s.core.Client().Subscribe(t.Context(), brokertest.StreamOf("s"), client.SubscribeConfig{
			Start: client.Last(1), Keys: client.Keys(string(userKey(0))), NoReconnect: true,
		})
		for what, err := range map[string]error{"value": valueErr, "subscription": subscribeErr} {
			if e, ok := errors.AsType[*client.Error](err); !ok || !errors.Is(err, client.ErrRetryable) || e.Reason != wire.ReasonIndexing {
				t.Errorf("%s without an index: got %v, want a retryable error with the reason %s", what, err, wire.ReasonIndexing)
			}
		}
		s.core.Disk().Heal()
		s.core.Disk().SetReadLatency(10 * time.Millisecond)
		testkit.Retry(t, "read the value", time.Second, func(ctx context.Context) error {
			_, _, err := c.Value(ctx, brokertest.StreamOf("s"), userKey(0))
			return err
		})
		s.wantUserValue(c, 1)
	})
}

// The cleaner could remove a deleted key's value and then its tombstone between the searches of their shards.
func TestValueIsNotReadMoreSlowlyThanTombstonesExpire(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s, key := newHTTPSite(t), keyVisiting(map[uint32]uint32{4: 3})
		s.createForgetful()
		s.storeWords(key + "=1")
		s.growTo(4)
		s.core.Disk().SetReadLatency(time.Second)
		s.wantValueError(key, "tombstone lifetime")
		s.core.Disk().SetReadLatency(0)
	})
}

func TestRepeatedValueReadsNoticeEveryChange(t *testing.T) {
	for _, durability := range []string{"Memory", "Durable"} {
		t.Run(durability, func(t *testing.T) {
			eachHTTPSite(t, func(t *testing.T, s *httpSite) {
				key, c := keyVisiting(map[uint32]uint32{4: 3}), s.at.Client()
				want := func(when, value string) {
					t.Helper()
					for range 3 {
						if e, _, err := c.Value(t.Context(), brokertest.StreamOf("s"), []byte(key)); err != nil || string(e.Payload) != value {
							t.Fatalf("value %s: got %q and error %v, want %q", when, e.Payload, err, value)
						}
					}
				}
				retention := admin.Retention{MaxAge: admin.Duration(time.Minute), MaxBytes: 1 << 20}
				brokertest.CreateStream(t, s.core, admin.StreamSpec{Name: brokertest.Named("s"), Durability: durability, Retention: retention})
				want("before a write", "")
				s.storeWords(key + "=1")
				want("after a write", "1")
				time.Sleep(5 * time.Minute)
				want("after it expired", "")
				s.storeWords(key + "=2")
				want("after another write", "2")
				s.growTo(4)
				s.storeWords(key + "=3")
				want("after the key moved", "3")
			})
		})
	}
}

func TestValueReadNamesAShardWhoseOwnerIsDown(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := simcluster.Start(t, 3)
		brokertest.CreateStream(t, c.Node("n1"), admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Durable", Shards: 1})
		c.AwaitInSync()
		st, err := c.Node("n1").Broker().Admin().Stream(brokertest.Bounded(t), brokertest.Named("s"))
		testkit.Must(t, err)
		owner := c.Node(st.Shards[0].Owner)
		owner.Kill()
		time.Sleep(time.Minute)
		other := slices.DeleteFunc(c.Nodes(), func(n *simcluster.Node) bool { return n == owner })[0]
		s := &httpSite{t, c, other, other}
		s.wantValueError("key", "broker "+owner.Name+", which serves shard 0 of dev/default/s")
	})
}
