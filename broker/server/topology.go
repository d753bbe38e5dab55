package server

import (
	"math/rand/v2"
	"slices"

	"felix.dev/felix/broker/wire"
)

// topology names the brokers that can serve, in another order each time: clients that have come in by an address which all of
// them share go by it when they lose their broker, and would all come to the same one.
func (s *session) topology() error {
	var all []wire.Broker
	if !s.alwaysProxied() {
		all = s.srv.brokers()
	}
	for i, b := range all {
		all[i].Addr = s.addrOf(b.NodeID, b.Addr)
	}
	rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] }) //nolint:gosec // nothing is secret about it
	s.answer(&wire.TopologyView{Brokers: all})
	return nil
}

// brokers are those of the cluster, or this one, if it knows what clients call it. One
// that shuts down is none.
func (s *Server) brokers() []wire.Broker {
	var all []wire.Broker
	switch {
	case s.cfg.Cluster:
		all = slices.Clone(s.cfg.Directory.Brokers())
	case s.cfg.Advertise != "":
		all = []wire.Broker{{NodeID: s.cfg.NodeID, Addr: s.cfg.Advertise}}
	}
	leaving := s.draining.Load()
	return slices.DeleteFunc(all, func(b wire.Broker) bool {
		return b.Addr == "" || leaving && b.NodeID == s.cfg.NodeID
	})
}
