package followers

import (
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/quorum"
	"felix.dev/felix/broker/stream"
)

const (
	// verdictTTL is how long the leader reuses a follower's response to methodCheck. It is below maxLag, so a follower
	// that has just handed on its readers is checked again.
	verdictTTL = 500 * time.Millisecond
	// refusalTTL applies to a follower that cannot serve, whose check may delay a reader by callTimeout.
	refusalTTL = 3 * time.Second
)

// reader is what the selection knows about a reader.
type reader struct {
	zone string
	hash uint32 // distributes readers over equally good replicas
}

// rank returns the followers that would serve a reader better than the leader, best first.
func rank(r reader, leader catalog.Broker, followers []catalog.Broker) []catalog.Broker {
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

// Select runs on a shard's leader. It returns the follower that should serve a reader, or nil if the leader should. In
// that case, later reports whether another attempt may find a follower. client identifies the reader's connection.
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
		if caughtUp, _ := q.CaughtUp(quorum.Server{Node: node, Instance: b.Instance}); caughtUp && node != s.cfg.Self {
			followers = append(followers, b)
		}
	}
	r := reader{zone, crc32.ChecksumIEEE([]byte(client))}
	for _, b := range rank(r, self, followers) {
		if s.canServe(ctx, id, b.NodeID) {
			return &stream.Elsewhere{NodeID: b.NodeID, Addr: b.Client, Generation: q.Leadership().Term}, false
		}
	}
	return nil, zone != self.Zone && slices.ContainsFunc(state.Brokers(), func(b catalog.Broker) bool { return b.Zone == zone })
}

type verdict struct {
	readable bool
	expiry   time.Time
}

// canServe asks a follower whether it is readable. The leader knows only what a follower has stored, not what it has applied.
func (s *Service) canServe(ctx context.Context, group uint32, node string) bool {
	key := fmt.Sprint(group, " ", node)
	result, _, _ := s.checks.Do(key, func() (any, error) {
		cached, _ := s.verdicts.Load(key)
		if v, ok := cached.(verdict); ok && time.Now().Before(v.expiry) {
			return v, nil
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout)
		defer cancel()
		v := verdict{expiry: time.Now().Add(verdictTTL)}
		if s.cfg.Peers.Call(ctx, node, methodCheck, group, &v.readable) != nil || !v.readable {
			v = verdict{expiry: time.Now().Add(refusalTTL)}
		}
		s.verdicts.Store(key, v)
		return v, nil
	})
	v, _ := result.(verdict)
	return v.readable
}
