package fleettest

import (
	"errors"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/fleet"
)

// faults is the set of failures that a test has injected.
type faults struct {
	unreachable bool
	behind      map[string]bool  // nodes that do not catch up
	leaderless  map[uint32]bool  // groups
	refused     map[string]error // by the method's name
	databases   string           // why they cannot be used; empty: they can
}

// SetUnreachable has no call be answered, until it is taken back.
func (s *Sim) SetUnreachable(unreachable bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults.unreachable = unreachable
}

// SetInSync has a broker fall behind and stay there, until it is taken back.
func (s *Sim) SetInSync(node string, inSync bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if inSync {
		delete(s.faults.behind, node)
	} else {
		s.faults.behind[node] = true
	}
	for _, g := range s.groups {
		if m := g.member(node); m != nil && !inSync {
			m.caughtUp = false
		}
	}
}

// SetLeaderless has a group be without a leader, until it is taken back. 0 is the metadata group.
func (s *Sim) SetLeaderless(group uint32, leaderless bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if leaderless {
		s.faults.leaderless[group] = true
	} else {
		delete(s.faults.leaderless, group)
	}
	s.elect()
}

// SetDatabases has streams in databases be of no use, for a reason, until it is empty.
func (s *Sim) SetDatabases(trouble string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults.databases = trouble
}

// Refuse has a method of fleet.Cluster, called by its name, return an error; nil: no longer.
func (s *Sim) Refuse(call string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		delete(s.faults.refused, call)
	} else {
		s.faults.refused[call] = err
	}
}

// trouble is why a call is not answered well today. s.mu is held.
func (s *Sim) trouble(call string) error {
	if s.faults.unreachable || !s.anyUp() {
		return &fleet.UnreachableError{Broker: s.name, Attempts: []fleet.Attempt{{Pod: s.name.Name + "-0", Err: errSilent}}}
	}
	return s.faults.refused[call]
}

var errSilent = errors.New("fleettest: connection refused")

// noLeader is the error of a cluster that can agree on nothing. s.mu is held.
func (s *Sim) noLeader() error {
	if problem := s.problem(); problem != "" {
		return &admin.Error{Code: admin.CodeNoLeader, Retry: admin.RetryAfter, Message: problem}
	}
	return nil
}
