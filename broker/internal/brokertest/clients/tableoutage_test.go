package clients

import (
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// splitOwners makes the owner of shard 0 serve the site, and returns another broker that owns a shard.
func (s *httpSite) splitOwners() *simcluster.Node {
	s.t.Helper()
	time.Sleep(time.Second)
	st, err := s.core.Admin().Stream(s.t.Context(), brokertest.Named("s"))
	testkit.Must(s.t, err)
	s.core = s.c.Node(st.Shards[0].Owner)
	s.at = s.core
	other := slices.IndexFunc(st.Shards, func(sh admin.Shard) bool { return sh.Owner != s.core.Name })
	return s.c.Node(st.Shards[other].Owner)
}

func newClusterSite(t *testing.T) *httpSite {
	c := simcluster.Start(t, 3, brokertest.WithHTTP)
	return &httpSite{t, c, c.Members()[0], c.Members()[0]}
}

// An EventSource gives up at any other status than 200, and would draw replaced values if its load began. Most of these
// requests run out of time while they wait for the survey of another.
func TestPagesRetryALoadWhileAnAddedShardIsDown(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s := newClusterSite(t)
		s.create("Durable", 1)
		s.setKeys(12, 1, "old")
		s.growTo(4)
		want, other := s.setKeys(12, 1, "new"), s.splitOwners()
		other.Kill()
		time.Sleep(time.Minute)
		var pages sync.WaitGroup
		for range 8 {
			pages.Go(func() {
				s.check("GET "+streamURL+tableQuery, "", 200, "\nevent: end\ndata: {\"code\":\"shard_unavailable\"", "Accept:text/event-stream")
			})
			pages.Go(func() { s.check("GET "+streamURL+tableQuery, "", 503, "shard_unavailable") })
			time.Sleep(100 * time.Millisecond)
		}
		pages.Wait()
		other.Start()
		table := s.openTable("")
		table.wantSynced(want, 0)
		table.wantOnlyCurrent(want)
	})
}

func TestHTTPLoadIsRightAtSyncedIfItsSurveyExceedsItsMemory(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		const keys = 17_000 // a sixteenth of the budget is enough for 16,384
		s := newHTTPSite(t, brokertest.WithHTTP, brokertest.WithMemory(16<<20))
		s.create("Durable", 1)
		want, cl := map[string]string{}, s.core.Client()
		for first := 0; first < keys; first += 1000 {
			var messages []client.Message
			for i := first; i < first+1000; i++ {
				want[strconv.Itoa(i)] = "old"
				messages = append(messages, client.Message{Key: []byte(strconv.Itoa(i)), Payload: []byte("old")})
			}
			testkit.Must(t, cl.PublishMessagesIf(brokertest.Bounded(t), brokertest.StreamOf("s"), 0, uint64(first), messages...))
		}
		s.growTo(4)
		for i := range 10 {
			s.storeWords(fmt.Sprintf("%d=new %d", i, 10+i))
			want[strconv.Itoa(i)] = "new"
			delete(want, strconv.Itoa(10+i))
		}
		table := s.openTable("")
		if table.wantSynced(want, 0); len(table.shown) <= len(want) {
			t.Errorf("load: got %d values for %d keys, want replaced values too, as without a survey", len(table.shown), len(want))
		}
		table.disconnect()
		testkit.Eventually(t, "the survey's memory is released", func() bool {
			return brokertest.Metric(t, s.core, "felix_memory_used_bytes{subscriptions}") == 0
		})
	})
}

func TestGoTableWithMixedWritersFollowsTheAvailableShards(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s, key := newClusterSite(t), disputedKey()
		s.create("Durable", 4)
		other := s.splitOwners()
		s.storeWords(key + "=1")
		s.produceLike(wire.RoutingCRC32, 4, key, 2)
		time.Sleep(10 * time.Second)
		table := s.watchTable(s.core.Client(), client.TableConfig{})
		table.want(key+"=2", key+"=2")
		other.Kill()
		table.wantStale(key + "=2")
		for _, row := range []string{key + "=3", key + "=4"} {
			s.storeInShard(0, row)
			table.wantStale(row)
		}
		other.Start()
		table.want(key+"=4", key+"=3 "+key+"=4")
	})
}
