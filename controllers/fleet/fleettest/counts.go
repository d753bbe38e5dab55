package fleettest

import "maps"

// Counts records the admin API calls to a Sim, including failed ones.
type Counts struct {
	Reads  int
	Writes int            // mutating calls, including no-ops
	Calls  map[string]int // number of calls by method name
}

// Counts returns the calls since the last ResetCounts.
func (s *Sim) Counts() Counts {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := s.counts
	out.Calls = maps.Clone(out.Calls)
	return out
}

// ResetCounts sets all counts to zero.
func (s *Sim) ResetCounts() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.counts = Counts{Calls: map[string]int{}}
}

// beginRead counts a read-only call and returns its injected error, if any. s.mu must be held.
func (s *Sim) beginRead(call string) error {
	s.counts.Reads++
	s.counts.Calls[call]++
	return s.injectedError(call)
}

// beginWrite counts a mutating call and returns an error if it must fail. s.mu must be held.
func (s *Sim) beginWrite(call string) error {
	s.counts.Writes++
	s.counts.Calls[call]++
	if err := s.injectedError(call); err != nil {
		return err
	}
	return s.noLeaderError()
}
