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
	e := s.entry(st, shard)
	if e == nil {
		return nil, false
	}
	state, id := s.cfg.Cluster.State(), e.Places[shard].Group
	q, ok := s.cfg.Cluster.Group(id)
	if !ok {
		return nil, false
	}
	self, _ := state.Broker(s.cfg.Self)
	assigned, _ := state.Group(id)
	var followers []catalog.Broker
	for _, node := range assigned.Target {
		b, _ := state.Broker(node)
		later = later || b.Zone == zone && zone != self.Zone
		if caughtUp, _ := q.CaughtUp(quorum.Server{Node: node, Instance: b.Instance}); caughtUp && node != s.cfg.Self {
			followers = append(followers, b)
		}
	}
	if !s.cfg.Cluster.Serves(capability.FollowerReads) {
		return nil, later
	}
	r := subscriber{zone, crc32.ChecksumIEEE([]byte(client))}
	for _, b := range rank(r, self, followers) {
		if s.checker.canServe(ctx, replicaID{id, b.NodeID}) {
			return &stream.Elsewhere{NodeID: b.NodeID, Addr: b.Client, Generation: q.Leadership().Term}, false
		}
	}
	return nil, later
}
