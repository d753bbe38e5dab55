package followers

import (
	"context"
	"slices"

	"felix.dev/felix/broker/peer"
	"felix.dev/felix/broker/replica"
)

const (
	maxShardsPerCall = 4096
	// notServing is the count of a shard that a broker cannot serve as a follower.
	notServing = -1
)

// ShardID identifies a Quorum shard in peer calls.
type ShardID struct {
	Group       uint32 `json:"group"`
	Incarnation string `json:"stream"`
	Shard       uint32 `json:"shard"`
}

// Counts returns the number of subscriptions that a broker serves as a follower of each shard. It omits the shards that the
// broker cannot serve, or does not report within half a second.
func Counts(ctx context.Context, peers *peer.Transport, node string, shards []ShardID) map[ShardID]int {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	counts := make(map[ShardID]int, len(shards))
	for page := range slices.Chunk(shards, maxShardsPerCall) {
		got, err := methodCount.call(ctx, peers, node, page)
		if err != nil || len(got) != len(page) {
			break
		}
		for i, n := range got {
			if n != notServing {
				counts[page[i]] = n
			}
		}
	}
	return counts
}

// count serves methodCount.
func (s *Service) count(_ context.Context, shards []ShardID) ([]int, error) {
	counts := slices.Repeat([]int{notServing}, len(shards))
	for i, id := range shards {
		if g := s.cfg.Replica(id.Group); g != nil {
			if period := g.Follow(replica.ShardKey{Incarnation: id.Incarnation, Shard: id.Shard}); period != nil {
				counts[i] = len(period.Subscriptions())
			}
		}
	}
	return counts, nil
}
