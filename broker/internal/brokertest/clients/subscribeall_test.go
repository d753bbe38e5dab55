package clients

import (
	"slices"
	"strings"
	"testing"

	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// fillShards stores counts[i] copies of a payload in shard i of the stream s, which must have len(counts) shards. Every
// key starts with "k".
func (s *httpSite) fillShards(payload string, counts ...int) {
	s.t.Helper()
	c := s.core.Client()
	shards, err := c.Shards(brokertest.Bounded(s.t), brokertest.StreamOf("s"))
	testkit.Must(s.t, err)
	for shard, n := range counts {
		key := []byte("k")
		for wire.ShardOf(key, true, shards.Count, shards.Routing) != uint32(shard) {
			key = append(key, 'x')
		}
		for range n {
			_, err := c.Publish(brokertest.Bounded(s.t), brokertest.StreamOf("s"), client.Message{Key: key, Payload: []byte(payload)})
			testkit.Must(s.t, err)
		}
	}
}

func TestSubscribeAllContinuesAfterDataLoss(t *testing.T) {
	for name, tt := range map[string]struct {
		before, after []int // records in each shard
		read          int   // records that are read before the loss
	}{
		"after the history":                     {before: []int{20, 20}, read: 40, after: []int{2, 3}},
		"after the history, with fewer shards":  {before: []int{20, 20}, read: 40, after: []int{2}},
		"in the history":                        {before: []int{100, 5}, read: 10, after: []int{2, 3}},
		"in the history, at an existing offset": {before: []int{100, 5}, read: 10, after: []int{60, 3}},
		"in the history of a removed shard":     {before: []int{5, 100}, read: 10, after: []int{2}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				s := newHTTPSite(t)
				s.create("Durable", 2)
				s.fillShards(strings.Repeat("x", 16<<10), tt.before...)
				// The small window leaves most of the history on the broker.
				c := s.core.Client(func(cfg *client.Config) { cfg.StreamWindow = 16 << 10 })
				removed := make(chan struct{})
				sub := brokertest.SubscribeAll(t, c, client.StreamConfig{SubscribeConfig: client.SubscribeConfig{
					Start: client.Earliest(), Keys: client.KeyPrefixes("k"), SkipLost: true, OnShardRemoved: func() { close(removed) },
				}})
				for range tt.read {
					_, err := sub.Next(brokertest.Bounded(t))
					testkit.Must(t, err)
				}
				s.loseDisk()
				s.create("Durable", uint32(len(tt.after)))
				s.fillShards("new", tt.after...)
				want := make([]uint64, len(tt.after))
				for shard, n := range tt.after {
					want[shard] = uint64(n)
				}
				for next := make([]uint64, len(want)); !slices.Equal(next, want); {
					e, err := sub.Next(brokertest.Bounded(t))
					if err != nil {
						t.Fatalf("at %v of %v: %v", next, want, err)
					}
					if string(e.Payload) == "new" {
						next[e.Shard] = e.Offset + 1
					}
				}
				if len(tt.after) < len(tt.before) {
					<-removed
				}
				if got := sub.Positions(); !slices.Equal(got, want) {
					t.Errorf("got the positions %v, want %v", got, want)
				}
			})
		})
	}
}
