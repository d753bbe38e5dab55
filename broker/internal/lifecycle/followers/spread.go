package followers

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/stream"
)

const (
	// defaultSpreadThreshold is how many subscriptions of a shard its leader serves before it uses followers.
	defaultSpreadThreshold = 64
	// estimateTTL is how long the leader adds its own assignments to a follower's count before it requests a new one.
	estimateTTL = 5 * time.Second
	// unavailable is the count of a follower that did not report one.
	unavailable = math.MaxInt
)

// Spread runs on a shard's leader, which has served subscriptions. It returns the follower that should serve the next one
// because it has fewer, or nil if the leader should. A subscriber in the leader's zone stays in that zone.
func (s *Service) Spread(ctx context.Context, st *stream.Stream, shard uint32, zone string, served int) *stream.Elsewhere {
	if served < s.spreadThreshold() || !s.cfg.Cluster.Serves(capability.FollowerReads) {
		return nil
	}
	set, ok := s.replicasOf(st, shard)
	if !ok {
		return nil
	}
	followers := slices.DeleteFunc(set.caughtUp, func(b catalog.Broker) bool {
		return !sharesLoad(zone, set.leader, b) || !s.checker.canServe(ctx, replicaID{set.group, b.NodeID})
	})
	if i := s.balancer.assign(ctx, ShardID{set.group, st.Incarnation, shard}, served, followers); i >= 0 {
		return set.redirect(followers[i])
	}
	return nil
}

// sharesLoad reports whether a follower may take a subscriber from the leader. Behind a shared address, the subscriber could
// not connect to it.
func sharesLoad(zone string, leader, follower catalog.Broker) bool {
	leavesZone := zone != "" && zone == leader.Zone && zone != follower.Zone
	return !leavesZone && !follower.Draining && follower.Client != "" && follower.Client != leader.Client
}

// balancer assigns each subscription to the replica that has the fewest. It counts an assignment at once, because thousands
// of subscribers can be redirected before the first of them reaches its follower.
type balancer struct {
	ask func(ctx context.Context, node string, id ShardID) (int, error)

	mu        sync.Mutex
	estimates map[estimateKey]*estimate // all are discarded at expiry
	expiry    time.Time
}

type estimateKey struct {
	shard ShardID
	node  string // empty for the leader
}

type estimate struct {
	ready         chan struct{} // closed once subscriptions is set
	subscriptions int           // guarded by balancer.mu once ready is closed
}

// assign returns the index of the follower that gets a subscription, or -1 for the leader, which has served subscriptions.
func (b *balancer) assign(ctx context.Context, id ShardID, served int, followers []catalog.Broker) int {
	estimates := make([]*estimate, len(followers))
	for i := range followers {
		estimates[i] = b.estimate(ctx, estimateKey{id, followers[i].NodeID})
	}
	least, index := b.estimate(ctx, estimateKey{shard: id}), -1
	b.mu.Lock()
	defer b.mu.Unlock()
	least.subscriptions = max(least.subscriptions, served) // the leader also gets the subscribers that cannot be spread
	for i, e := range estimates {
		if e.subscriptions < least.subscriptions {
			least, index = e, i
		}
	}
	least.subscriptions++
	return index
}

// estimate returns a replica's estimate. It waits up to callTimeout for a follower's count.
func (b *balancer) estimate(ctx context.Context, key estimateKey) *estimate {
	b.mu.Lock()
	if now := time.Now(); !now.Before(b.expiry) {
		b.estimates, b.expiry = map[estimateKey]*estimate{}, now.Add(estimateTTL)
	}
	e, known := b.estimates[key]
	if !known {
		e = &estimate{ready: make(chan struct{})}
		b.estimates[key] = e
	}
	b.mu.Unlock()
	if known {
		<-e.ready
		return e
	}
	defer close(e.ready)
	if key.node != "" {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout)
		defer cancel()
		var err error
		if e.subscriptions, err = b.ask(ctx, key.node, key.shard); err != nil {
			e.subscriptions = unavailable
		}
	}
	return e
}
