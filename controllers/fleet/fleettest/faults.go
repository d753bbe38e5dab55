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
	leaderless  map[uint32]bool  // by group ID
	refused     map[string]error // by method name
	databases   string           // error of all PostgreSQL streams, or empty
}

// SetUnreachable sets whether all calls fail with a *fleet.UnreachableError.
func (s *Sim) SetUnreachable(unreachable bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults.unreachable = unreachable
}

// SetInSync with false keeps a broker's replicas out of sync. With true, it lets them catch up.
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

// SetLeaderless sets whether a group is prevented from having a leader. Group 0 is the metadata group.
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

// SetDatabases sets the error that all PostgreSQL streams report. An empty string clears it.
func (s *Sim) SetDatabases(trouble string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults.databases = trouble
}

// Refuse sets the error that the named method of fleet.Cluster returns. A nil error clears it.
func (s *Sim) Refuse(call string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		delete(s.faults.refused, call)
	} else {
		s.faults.refused[call] = err
	}
}

// injectedError returns the error with which a call must fail, or nil. s.mu must be held.
func (s *Sim) trouble(call string) error {
	if s.faults.unreachable || !s.anyUp() {
		return &fleet.UnreachableError{Broker: s.name, Attempts: []fleet.Attempt{{Pod: s.name.Name + "-0", Err: errSilent}}}
	}
	return s.faults.refused[call]
}

var errSilent = errors.New("fleettest: connection refused")

// noLeaderError returns an error if the cluster cannot commit metadata changes. s.mu must be held.
func (s *Sim) noLeader() error {
	if problem := s.problem(); problem != "" {
		return &admin.Error{Code: admin.CodeNoLeader, Retry: admin.RetryAfter, Message: problem}
	}
	return nil
}
