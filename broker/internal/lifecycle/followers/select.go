package followers

import (
	"context"
	"hash/crc32"
	"slices"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/quorum"
	"felix.dev/felix/broker/stream"
)

// subscriber is what the selection knows about a subscriber.
type subscriber struct {
	zone string
	hash uint32 // distributes subscribers over equally good replicas
}

// rank returns the followers that would serve a subscriber better than the leader, best first.
func rank(r subscriber, leader catalog.Broker, followers []catalog.Broker) []catalog.Broker {
	if r.zone == "" || r.zone == leader.Zone {
		return nil
	}
	near := slices.DeleteFunc(slices.Clone(followers), func(b catalog.Broker) bool { return b.Zone != r.zone || b.Draining })
	if len(near) == 0 {
		return nil
	}
	first := r.hash % uint32(len(near))
	return slices.Concat(near[first:], near[:first])
}

// Select runs on a shard's leader. It returns the follower that should serve a subscriber, or nil if the leader should. In
// that case, later reports whether another attempt may find a follower. client identifies the subscriber's connection.
func (s *Service) Select(ctx context.Context, st *stream.Stream, shard uint32, zone, client string) (to *stream.Elsewhere, later bool) {
	set, ok := s.replicasOf(st, shard)
	if !ok {
		return nil, false
	}
	later = zone != set.leader.Zone && slices.Contains(set.zones, zone)
	if !s.cfg.Cluster.Serves(capability.FollowerReads) {
		return nil, later
	}
	r := subscriber{zone, crc32.ChecksumIEEE([]byte(client))}
	for _, b := range rank(r, set.leader, set.caughtUp) {
		if s.checker.canServe(ctx, replicaID{set.group, b.NodeID}) {
			return set.redirect(b), false
		}
	}
	return nil, later
}

// replicaSet is a leader's view of a shard's replicas.
type replicaSet struct {
	group    uint32
	term     uint64
	leader   catalog.Broker
	caughtUp []catalog.Broker // followers only
	zones    []string         // of all replicas
}

// replicasOf returns the replicas of a shard that this broker leads. ok is false unless followers may serve the shard.
func (s *Service) replicasOf(st *stream.Stream, shard uint32) (set replicaSet, ok bool) {
	e := s.entry(st, shard)
	if e == nil {
		return set, false
	}
	set.group = e.Places[shard].Group
	q, ok := s.cfg.Cluster.Group(set.group)
	if !ok {
		return set, false
	}
	state := s.cfg.Cluster.State()
	set.term = q.Leadership().Term
	set.leader, _ = state.Broker(s.cfg.Self)
	assigned, _ := state.Group(set.group)
	for _, node := range assigned.Target {
		b, _ := state.Broker(node)
		set.zones = append(set.zones, b.Zone)
		if caughtUp, _ := q.CaughtUp(quorum.Server{Node: node, Instance: b.Instance}); caughtUp && node != s.cfg.Self {
			set.caughtUp = append(set.caughtUp, b)
		}
	}
	return set, true
}

func (set *replicaSet) redirect(to catalog.Broker) *stream.Elsewhere {
	return &stream.Elsewhere{NodeID: to.NodeID, Addr: to.Client, Generation: set.term}
}
