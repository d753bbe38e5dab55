package wallclock

import (
	"slices"
	"time"
)

const (
	// maxSteps limits the clock steps that are stored for each broker. Beyond it, addStep merges steps.
	maxSteps = 16
	// keyGrace is how long the deletion of expired cache keys is postponed after a long apparent downtime. It is
	// shorter than Hold, because expired keys use the cache's capacity and watches wait for their deletion.
	keyGrace = 10 * time.Minute
)

// Step is a jump of a broker's time by more than Tolerance. A forward step makes earlier records seem older by the size
// of the jump.
type Step struct {
	At time.Time     `json:"at"` // the time just after the step
	By time.Duration `json:"by"`
}

// addStep returns a copy of steps with step appended. If that exceeds maxSteps, the two steps closest in time are
// merged. Merging can delay expiry but never advances it.
func addStep(steps []Step, step Step) []Step {
	steps = append(slices.Clone(steps), step)
	if len(steps) <= maxSteps {
		return steps
	}
	between := func(i int) time.Duration { return steps[i].At.Add(-steps[i].By).Sub(steps[i-1].At) }
	closest := 1
	for i := 2; i < len(steps); i++ {
		if between(i) < between(closest) {
			closest = i
		}
	}
	steps[closest].By = max(steps[closest].By, 0) + max(steps[closest-1].By, 0)
	return slices.Delete(steps, closest-1, closest)
}

// withoutSteps subtracts recent steps from the current time, newest first, and returns the earliest time that it passes
// through. It stops at the first step whose age is at least the given period.
func withoutSteps(now time.Time, steps []Step, period time.Duration) time.Time {
	earliest := now
	for _, step := range slices.Backward(steps) {
		if now.Sub(step.At) >= period {
			break
		}
		now = now.Add(-step.By)
		earliest = earlier(earliest, now)
	}
	return earliest
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// limitExpiry restricts expiry while the time is in doubt. If no majority agrees on a time, expiry follows the broker
// with the earliest time. In a cluster, expiry is suspended until a peer responds and while the host's clock is skewed.
func (s *state) limitExpiry(e evidence, hasMajority bool) {
	var lag time.Duration
	for _, t := range e.times {
		if !hasMajority && !agree(t, s.Time) {
			lag = max(lag, s.Time.Sub(t))
		}
	}
	if by := s.lag - lag; by > Tolerance && s.serving { // the slowest broker caught up; its earlier records must not expire early
		s.Steps = addStep(s.Steps, Step{At: s.Time, By: by})
	}
	s.lag = lag

	unchecked := !hasMajority && e.voters > 1 && !e.anyPeerResponded
	switch {
	case unchecked:
		s.suspendedAt = time.Time{}
	case !s.suspended || s.suspendedAt.IsZero():
		s.suspendedAt = s.Time
	}
	s.suspended = unchecked || s.problem == Skewed
}

func (s *state) cutoff(now time.Time, maxAge time.Duration) time.Time {
	if s.suspended {
		now = earlier(now, s.suspendedAt)
	}
	if s.GapAge < maxAge {
		now = now.Add(-s.Gap)
	}
	earliest := earlier(now.Add(-s.lag), withoutSteps(now, s.Steps, maxAge))
	for _, steps := range s.PeerSteps {
		earliest = earlier(earliest, withoutSteps(now, steps, maxAge))
	}
	return earliest.Add(-maxAge)
}

func (s *state) mayExpireKeys() bool {
	return !s.suspended && s.lag == 0 && (s.Gap == 0 || s.GapAge >= keyGrace)
}
