package adminapi

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/route"
)

const (
	methodSubscribed = "shards.subscribed"
	// followerCountTimeout is short, because an unresponsive follower serves no subscribers.
	followerCountTimeout = 500 * time.Millisecond
)

func (s *Peers) registerFollowerCounts(streams *registry.Registry) {
	s.Transport.HandleCall(methodSubscribed, func(_ context.Context, _ string, body json.RawMessage) (any, error) {
		var keys []route.Key
		if err := json.Unmarshal(body, &keys); err != nil {
			return nil, fmt.Errorf("broker: decode subscription count request: %w", err)
		}
		counts := make([]int, len(keys))
		for i, key := range keys {
			if shard := streams.Status(key).Shard; shard != nil {
				counts[i] = shard.SubscriptionCount()
			}
		}
		return counts, nil
	})
}

// addFollowerCounts adds the subscriptions that other brokers serve as followers. It requires the result of addReplicas.
func (s *Peers) addFollowerCounts(ctx context.Context, streams []admin.Stream) {
	if !s.Cluster.Serves(capability.FollowerReads) {
		return
	}
	at, byNode := make(map[route.Key]*admin.Shard), make(map[string][]route.Key)
	for i := range streams {
		for j := range streams[i].Shards {
			k := &streams[i].Shards[j]
			for _, node := range k.InSync {
				if k.Group != 0 && node != k.Leader && node != s.Node {
					key := route.Key{Incarnation: streams[i].Incarnation, Shard: k.Shard}
					at[key], byNode[node] = k, append(byNode[node], key)
				}
			}
		}
	}
	nodes := slices.Sorted(maps.Keys(byNode))
	counts := make([][]int, len(nodes))
	var wg sync.WaitGroup
	for i, node := range nodes {
		wg.Go(func() { counts[i] = s.querySubscribed(ctx, node, byNode[node]) })
	}
	wg.Wait()
	for i, node := range nodes {
		for j, n := range counts[i] {
			at[byNode[node][j]].Subscriptions += n
		}
	}
}

// querySubscribed returns a broker's subscription count for each key. After a failure, the remaining counts are omitted.
func (s *Peers) querySubscribed(ctx context.Context, node string, keys []route.Key) (counts []int) {
	ctx, cancel := context.WithTimeout(ctx, followerCountTimeout)
	defer cancel()
	for page := range slices.Chunk(keys, maxShardsPerCall) {
		var got []int
		if err := s.Transport.Call(ctx, node, methodSubscribed, page, &got); err != nil || len(got) != len(page) {
			break
		}
		counts = append(counts, got...)
	}
	return counts
}
