package podsim

import "maps"

// faults are the injected failures, indexed by object name.
type faults struct {
	stuck     map[string]bool // pods that stay Terminating
	pending   map[string]bool // pods that cannot be scheduled
	noBinding map[string]bool // PVCs that stay unbound
	badImages map[string]bool // images that cannot be pulled
}

func newFaults() faults {
	return faults{stuck: map[string]bool{}, pending: map[string]bool{}, noBinding: map[string]bool{}, badImages: map[string]bool{}}
}

// HoldTerminating keeps a deleted pod Terminating while hold is set.
func (s *Sim) HoldTerminating(pod string, hold bool) { s.setFault(s.faults.stuck, pod, hold) }

// HoldPending keeps an unscheduled pod Pending while hold is set.
func (s *Sim) HoldPending(pod string, hold bool) { s.setFault(s.faults.pending, pod, hold) }

// HoldClaim keeps a new PVC unbound while hold is set.
func (s *Sim) HoldClaim(claim string, hold bool) { s.setFault(s.faults.noBinding, claim, hold) }

// BreakImage prevents pods that use image from starting while broken is set.
func (s *Sim) BreakImage(image string, broken bool) { s.setFault(s.faults.badImages, image, broken) }

func (s *Sim) setFault(m map[string]bool, key string, on bool) {
	s.mu.Lock()
	if on {
		m[key] = true
	} else {
		delete(m, key)
	}
	s.mu.Unlock()
	s.Wake()
}

func (s *Sim) currentFaults() faults {
	s.mu.Lock()
	defer s.mu.Unlock()
	return faults{
		stuck: maps.Clone(s.faults.stuck), pending: maps.Clone(s.faults.pending),
		noBinding: maps.Clone(s.faults.noBinding), badImages: maps.Clone(s.faults.badImages),
	}
}
