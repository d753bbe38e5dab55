package service

import (
	"slices"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// Brokers returns the brokers that have an advertised address. It omits this broker during a shutdown.
func (s *Service) Brokers() []wire.Broker {
	all := []wire.Broker{{NodeID: s.NodeID, Addr: s.Advertise}}
	if s.Cluster {
		all = slices.Clone(s.Directory.Brokers())
	}
	leaving := s.Draining()
	return slices.DeleteFunc(all, func(b wire.Broker) bool { return b.Addr == "" || leaving && b.NodeID == s.NodeID })
}

// RoutesChanged returns a channel that is closed when the leader or owner of any shard may have changed. It returns nil if
// the Directory does not report that.
func (s *Service) RoutesChanged() <-chan struct{} {
	if table, ok := s.Directory.(interface{ Changed() <-chan struct{} }); ok {
		return table.Changed()
	}
	return nil
}

// Owner describes the broker that serves shard i, whose handle is p. On a standalone broker, only Shard is set.
func (s *Service) Owner(i int, p stream.Place) wire.ShardOwner {
	o := wire.ShardOwner{Shard: uint32(i)}
	if !s.Cluster {
		return o
	}
	switch shard, leader := p.Here(); {
	case shard != nil:
		o.NodeID, o.Addr, o.Generation = s.NodeID, s.Advertise, p.Generation()
	case leader.Addr != "":
		o.NodeID, o.Addr, o.Generation = leader.NodeID, leader.Addr, leader.Generation
	default:
		o.Generation, o.Unavailable = leader.Generation, reasonOf(leader)
	}
	return o
}
