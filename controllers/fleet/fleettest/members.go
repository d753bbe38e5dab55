package fleettest

import (
	"context"
	"fmt"
	"slices"

	"felix.dev/felix/broker/admin"
)

// ClusterStatus advances the simulation at the rate set by SetSpeed and returns the cluster's status.
func (s *Sim) ClusterStatus(context.Context) (admin.ClusterStatus, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.beginRead("ClusterStatus"); err != nil {
		return admin.ClusterStatus{}, err
	}
	if s.movesPerStep > 0 {
		s.step(s.movesPerStep)
	}
	return s.status(), nil
}

// DrainBroker marks a broker as draining. Later steps move its replicas and shards.
func (s *Sim) DrainBroker(_ context.Context, node, _ string) error {
	return s.changeBroker("DrainBroker", node, func(b *broker) error { b.draining = true; return nil })
}

// UndrainBroker returns a broker to service.
func (s *Sim) UndrainBroker(_ context.Context, node, _ string) error {
	return s.changeBroker("UndrainBroker", node, func(b *broker) error { b.draining = false; return nil })
}

// RemoveBroker removes a drained broker. With force, it also removes one that has shards but no replicas.
func (s *Sim) RemoveBroker(_ context.Context, node string, force bool, _ string) error {
	return s.changeBroker("RemoveBroker", node, func(b *broker) error {
		st := s.brokerStatus(b)
		if st.Holds() && (!force || st.Replicas > 0) {
			return refusedError("broker %s still holds %d replicas and %d shards: drain it first", node, st.Replicas, st.Shards)
		}
		delete(s.brokers, node)
		return nil
	})
}

// MoveReplica replaces one broker in a group's desired replicas. Later steps change the group's members.
func (s *Sim) MoveReplica(_ context.Context, id uint32, from, to, _ string) error {
	return s.changeGroup("MoveReplica", id, func(g *group) error {
		i := slices.Index(g.target, from)
		if i < 0 || slices.Contains(g.target, to) || s.brokers[to] == nil {
			return refusedError("group %d cannot move from %s to %s", id, from, to)
		}
		g.target = slices.Clone(g.target)
		g.target[i] = to
		return nil
	})
}

// TransferLeader transfers a group's leadership to a caught-up voter, or to the preferred leader if none is named.
func (s *Sim) TransferLeader(_ context.Context, id uint32, to, _ string) error {
	return s.changeGroup("TransferLeader", id, func(g *group) error {
		if to == "" {
			to = g.target[0]
		}
		if m := g.member(to); !s.canLead(g, to) || !m.caughtUp || s.faults.leaderless[id] {
			return refusedError("broker %s cannot lead group %d", to, id)
		}
		s.setLeader(g, to)
		return nil
	})
}

// BalanceLeaders transfers each group to its preferred leader, if that broker is eligible.
func (s *Sim) BalanceLeaders(context.Context, string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.beginWrite("BalanceLeaders"); err != nil {
		return err
	}
	for _, g := range s.groups {
		if len(g.target) > 0 && s.canLead(g, g.target[0]) && g.member(g.target[0]).caughtUp && !s.faults.leaderless[g.id] {
			s.setLeader(g, g.target[0])
		}
	}
	return nil
}

// SetCluster changes the cluster's settings.
func (s *Sim) SetCluster(_ context.Context, change admin.ClusterChange, _ string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.beginWrite("SetCluster"); err != nil {
		return err
	}
	if change.Voters != 0 && change.Voters < s.voters {
		return refusedError("voters can only grow: there are %d", s.voters)
	}
	if change.Replicas != 0 {
		s.replicas = change.Replicas
	}
	if change.Voters != 0 {
		s.voters = change.Voters
	}
	return s.setPlacement(change)
}

func (s *Sim) changeBroker(call, node string, do func(*broker) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.beginWrite(call); err != nil {
		return err
	}
	b := s.brokers[node]
	if b == nil {
		return &admin.Error{Code: admin.CodeNotFound, Retry: admin.RetryFatal, Message: "there is no broker " + node}
	}
	return do(b)
}

func (s *Sim) changeGroup(call string, id uint32, do func(*group) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.beginWrite(call); err != nil {
		return err
	}
	if int(id) >= len(s.groups) || len(s.groups[id].target) == 0 {
		return &admin.Error{Code: admin.CodeNotFound, Retry: admin.RetryFatal, Message: fmt.Sprintf("there is no group %d", id)}
	}
	return do(s.groups[id])
}

// setLeader changes g's leader and starts a new term, unless node already leads. s.mu must be held.
func (s *Sim) setLeader(g *group, node string) {
	if g.leader != node {
		g.leader = node
		g.term++
	}
}

func refusedError(format string, args ...any) error {
	return &admin.Error{Code: admin.CodeRefused, Retry: admin.RetryFatal, Message: fmt.Sprintf(format, args...)}
}
