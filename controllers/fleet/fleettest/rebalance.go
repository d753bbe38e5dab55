package fleettest

import (
	"context"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/fleet"
)

var _ fleet.Rebalancer = (*Sim)(nil)

// SetRebalance sets the rebalance plan that the cluster reports. Until it is called, the cluster behaves like a release
// without rebalancing.
func (s *Sim) SetRebalance(r admin.Rebalance) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rebalance = &r
}

// Rebalance implements fleet.Rebalancer.
func (s *Sim) Rebalance(context.Context, bool) (admin.Rebalance, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.beginRead("Rebalance"); err != nil {
		return admin.Rebalance{}, err
	}
	if s.rebalance == nil {
		return admin.Rebalance{}, &admin.Error{Code: admin.CodeNotFound, Retry: admin.RetryFatal, Message: "no such path"}
	}
	return *s.rebalance, nil
}

// setPlacement applies the group count and the rebalancing switch of a change. s.mu must be held.
func (s *Sim) setPlacement(change admin.ClusterChange) error {
	switch {
	case change.Groups == 0 && change.AutoRebalance == nil:
		return nil
	case s.rebalance == nil:
		return refusedError("this release cannot add groups or rebalance")
	case change.Groups != 0 && int(change.Groups) < len(s.groups)-1:
		return refusedError("groups cannot be removed: there are %d", len(s.groups)-1)
	}
	if change.AutoRebalance != nil {
		s.rebalance.Automatic = *change.AutoRebalance
	}
	for id := uint32(len(s.groups)); id <= change.Groups; id++ {
		s.groups = append(s.groups, &group{id: id})
	}
	return nil
}
