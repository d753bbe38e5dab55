package adminapi

import (
	"context"
	"maps"
	"slices"
	"sync"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/internal/lifecycle/followers"
)

// addFollowerCounts adds the subscriptions that other brokers serve as followers. It requires the result of fillRemoteStatus.
func (a Streams) addFollowerCounts(ctx context.Context, streams []admin.Stream) {
	s := a.Peers
	if s == nil || !s.Cluster.Serves(capability.FollowerReads) {
		return
	}
	at, byNode := make(map[followers.ShardID]*admin.Shard), make(map[string][]followers.ShardID)
	for i := range streams {
		st := &streams[i]
		for j := range st.Shards {
			k := &st.Shards[j]
			for _, node := range k.InSync {
				if k.Group != 0 && node != k.Leader && node != s.Node {
					key := followers.ShardID{Group: k.Group, Incarnation: st.Incarnation, Shard: k.Shard}
					at[key], byNode[node] = k, append(byNode[node], key)
				}
			}
		}
	}
	nodes := slices.Sorted(maps.Keys(byNode))
	counts := make([]map[followers.ShardID]int, len(nodes))
	var wg sync.WaitGroup
	for i, node := range nodes {
		wg.Go(func() { counts[i] = followers.Counts(ctx, s.Transport, node, byNode[node]) })
	}
	wg.Wait()
	for _, reported := range counts {
		for key, n := range reported {
			at[key].Subscriptions += n
		}
	}
}
