package fleettest

import (
	"errors"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/fleet"
)

type faults struct {
	unreachable   bool
	lagging       map[string]bool  // nodes that do not catch up
	leaderless    map[uint32]bool  // IDs of the groups that may not elect a leader
	callErrors    map[string]error // injected errors by method name
	databaseError string           // error of all PostgreSQL streams, or empty
}

// SetUnreachable sets whether all calls fail with a *fleet.UnreachableError.
func (s *Sim) SetUnreachable(unreachable bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults.unreachable = unreachable
}

// SetInSync sets whether a broker's replicas may catch up. If inSync is false, they fall out of sync and stay so.
func (s *Sim) SetInSync(node string, inSync bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if inSync {
		delete(s.faults.lagging, node)
	} else {
		s.faults.lagging[node] = true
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
	s.electLeaders()
}

// SetDatabases sets the error that all PostgreSQL streams report. An empty string clears it.
func (s *Sim) SetDatabases(problem string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults.databaseError = problem
}

// Refuse sets the error that the named method of fleet.Cluster returns. A nil error clears it.
func (s *Sim) Refuse(call string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		delete(s.faults.callErrors, call)
	} else {
		s.faults.callErrors[call] = err
	}
}

// injectedError returns the error with which a call must fail, or nil. s.mu must be held.
func (s *Sim) injectedError(call string) error {
	if s.faults.unreachable || !s.anyUp() {
		return &fleet.UnreachableError{Broker: s.name, Attempts: []fleet.Attempt{{Pod: s.name.Name + "-0", Err: errConnRefused}}}
	}
	return s.faults.callErrors[call]
}

var errConnRefused = errors.New("fleettest: connection refused")

// noLeaderError returns an error if the cluster cannot commit metadata changes. s.mu must be held.
func (s *Sim) noLeaderError() error {
	if problem := s.metadataProblem(); problem != "" {
		return &admin.Error{Code: admin.CodeNoLeader, Retry: admin.RetryAfter, Message: problem}
	}
	return nil
}
