package wallclock

import (
	"slices"
	"time"
)

const (
	// Tolerance is the largest difference at which two clocks are considered to agree.
	Tolerance = 15 * time.Second
	// recoveryTolerance replaces Tolerance while the host's clock is considered wrong. The lower value keeps a clock
	// near the limit from making leadership flap.
	recoveryTolerance = 10 * time.Second
	// measurementError is the largest difference from the other brokers that is left uncorrected.
	measurementError = 2 * time.Second
	// Hold is how long a jump of the host's clock must persist before the broker adopts the new time.
	Hold = time.Hour
	// longDowntime is the apparent downtime above which the broker suspects the host's clock and delays expiry.
	longDowntime = time.Hour
)

// Problem identifies the fault of a broker's clock. It is empty if there is none.
type Problem string

// Values of Problem. They are sent to peers and used as metric labels, so they must not change.
const (
	// Skewed means that the host's clock disagrees with the cluster.
	Skewed Problem = "skewed"
	// Jumped means that the host's clock has jumped, and that no other broker contradicts it.
	Jumped Problem = "jumped"
	// Disputed means that the brokers' times differ and none has a majority.
	Disputed Problem = "disputed"
)

// WrongHost reports whether the broker disregards its host's clock.
func (p Problem) WrongHost() bool { return p == Skewed || p == Jumped }

// Reading is the state of a broker's clock, in the form that is sent to peers.
type Reading struct {
	Time time.Time `json:"time"` // the broker's time
	Host time.Time `json:"host"` // the host's wall clock
	// Confirmed is set once other brokers have agreed with Time since the broker started.
	Confirmed bool `json:"confirmed,omitempty"`
	// Estimated is set if Time continues from the stored time, because Host was behind it at start-up.
	Estimated bool    `json:"estimated,omitempty"`
	Problem   Problem `json:"problem,omitempty"`
	Steps     []Step  `json:"steps,omitempty"`
	// Gap is a long apparent downtime that delays expiry, or 0 if there is none. It ended GapAge ago.
	Gap    time.Duration `json:"gap,omitempty"`
	GapAge time.Duration `json:"gap_age,omitempty"`
}

// evidence is the readings of the host's and the peers' clocks at one moment.
type evidence struct {
	host time.Time
	// voters counts this broker and all others, except those that are known to report no clock.
	voters           int
	anyPeerResponded bool        // at least one peer has responded, with or without a reading
	peers            []Reading   // peer readings younger than readingLifetime, extrapolated to this moment
	times            []time.Time // the last Time of every peer, however old, extrapolated to this moment
}

// state contains the broker's time and the history used to decide it. The exported fields are saved to disk.
type state struct {
	Time time.Time `json:"time"`
	// Offset is the host's clock minus Time. It is 0 while the broker follows the host's clock.
	Offset time.Duration `json:"offset,omitempty"`
	// Jump is how far the majority of host clocks differs from the brokers' time. JumpAge is how long that has lasted.
	Jump    time.Duration `json:"jump,omitempty"`
	JumpAge time.Duration `json:"held,omitempty"`
	// Gap is the length of a long apparent downtime, which may really be a wrong host clock. It ended GapAge ago.
	Gap    time.Duration `json:"gap,omitempty"`
	GapAge time.Duration `json:"gap_age,omitempty"`
	// Steps and PeerSteps are replaced, not modified, because snapshots share them.
	Steps     []Step            `json:"steps,omitempty"`
	PeerSteps map[string][]Step `json:"peer_steps,omitempty"`

	serving              bool // set by BeginServing, after which records may carry timestamps from Time
	confirmed, estimated bool // reported as the Reading fields of the same names
	problem              Problem
	lag                  time.Duration // how far the slowest broker's time is behind Time; 0 if a majority agrees
	suspended            bool          // expiry is paused and treats suspendedAt as the current time
	suspendedAt          time.Time
}

func agree(a, b time.Time) bool { return a.Sub(b).Abs() <= Tolerance }

// majority returns the median of times, and whether more than half of the voters agree with it.
func majority(times []time.Time, voters int) (time.Time, bool) {
	if len(times) == 0 {
		return time.Time{}, false
	}
	slices.SortFunc(times, time.Time.Compare)
	median, n := times[(len(times)-1)/2], 0
	for _, t := range times {
		if agree(t, median) {
			n++
		}
	}
	return median, n > voters/2
}

func (s *state) resume(host time.Time) {
	s.estimated = true
	if s.Offset > 0 { // the host's clock was ahead before the restart and probably still is
		s.adoptIfPlausible(host.Add(-s.Offset))
	}
}

// adoptIfPlausible sets the time to t in two cases. Either the time is still an estimate from before the restart and t
// is not earlier, or t is earlier by no more than the unconfirmed downtime in Gap. Both allow for Tolerance.
func (s *state) adoptIfPlausible(t time.Time) {
	by := t.Sub(s.Time)
	switch {
	case s.estimated && by > longDowntime && !s.serving:
		s.Gap, s.GapAge = by, 0
	case s.estimated && by >= -Tolerance:
	case by < -Tolerance && by >= -s.Gap-Tolerance:
	default:
		return
	}
	s.estimated = false
	s.moveTo(t)
}

// moveTo sets the time to t. A change beyond Tolerance is recorded as a Step or, if it is backward, deducted from Gap.
func (s *state) moveTo(t time.Time) {
	switch by := t.Sub(s.Time); {
	case by.Abs() <= Tolerance:
	case by < 0 && s.Gap > 0:
		if s.Gap += by; s.Gap <= Tolerance {
			s.Gap = 0
		}
	case s.serving:
		s.Steps = addStep(s.Steps, Step{At: t, By: by})
	}
	s.Time = t
}

// update advances the state by a monotonic interval and applies new evidence.
func (s *state) update(elapsed time.Duration, e evidence) {
	s.Time = s.Time.Add(elapsed)
	if s.GapAge += elapsed; s.Gap == 0 || s.GapAge >= Hold {
		s.Gap, s.GapAge = 0, 0
	}
	if !s.confirmed { // only a majority of the hosts can correct a confirmed time
		s.adoptIfPlausible(e.host)
	}

	hosts := []time.Time{e.host}
	for i := range e.peers {
		hosts = append(hosts, e.peers[i].Host)
	}
	hostsTime, hostsAgree := majority(hosts, e.voters)
	agreed, hasMajority := s.clusterTime(e)
	if !hasMajority {
		for i := range e.peers {
			if !e.peers[i].Estimated {
				s.adoptIfPlausible(e.peers[i].Time)
			}
		}
		agreed = s.Time
		// Let the host clocks break a tie, which can occur after one of two virtual machines was paused.
		if hostsAgree && slices.ContainsFunc(e.peers, func(p Reading) bool { return agree(p.Time, hostsTime) }) {
			agreed, hasMajority = hostsTime, true
		}
	}

	limit := Tolerance
	if s.Offset != 0 {
		limit = recoveryTolerance
	}
	if jump := hostsTime.Sub(agreed); s.trackJump(elapsed, jump, hostsAgree && jump.Abs() > limit) {
		agreed, s.estimated = hostsTime, false
	}
	wrong := e.host.Sub(agreed).Abs() > limit
	switch {
	case !wrong:
		s.moveTo(e.host)
	case s.Time.Sub(agreed).Abs() > measurementError:
		s.moveTo(agreed)
	}
	s.Offset = e.host.Sub(s.Time)
	if hasMajority && !s.confirmed {
		s.confirm(e.peers)
	}

	disputed := !hasMajority && slices.ContainsFunc(e.times, func(t time.Time) bool { return !agree(t, s.Time) })
	switch {
	case wrong && hasMajority && (s.Jump == 0 || !agree(e.host, hostsTime)):
		s.problem = Skewed
	case wrong:
		s.problem = Jumped
	case disputed:
		s.problem = Disputed
	default:
		s.problem = ""
	}
	s.limitExpiry(e, hasMajority)
}

// confirm records that a majority agrees with the time, and adopts the cluster's downtime. Brokers that were already
// running know whether the cluster was down. Brokers that start together can all have fast clocks, so their agreement
// proves nothing and the longest downtime applies, even to a broker that saw none.
func (s *state) confirm(peers []Reading) {
	s.confirmed, s.estimated = true, false
	running := slices.ContainsFunc(peers, func(p Reading) bool { return p.Confirmed && agree(p.Time, s.Time) })
	if running || s.Gap <= longDowntime {
		s.Gap, s.GapAge = 0, 0
	}
	for _, p := range peers {
		if p.Confirmed == running && agree(p.Time, s.Time) && p.Gap > s.Gap {
			s.Gap, s.GapAge = p.Gap, p.GapAge
		}
	}
}

// clusterTime returns the time that a majority of brokers agrees on. If any broker has a confirmed time, only confirmed
// times count, so that brokers that start with wrong clocks cannot outvote those that kept running.
func (s *state) clusterTime(e evidence) (_ time.Time, ok bool) {
	var confirmed, measured []time.Time
	for _, r := range append(slices.Clip(e.peers), Reading{Time: s.Time, Confirmed: s.confirmed, Estimated: s.estimated}) {
		if r.Confirmed {
			confirmed = append(confirmed, r.Time)
		}
		if !r.Estimated {
			measured = append(measured, r.Time)
		}
	}
	if len(confirmed) > 0 {
		return majority(confirmed, len(confirmed))
	}
	return majority(measured, max(e.voters, 2))
}

// trackJump updates Jump and JumpAge, and reports whether the same jump has lasted for Hold. A jump back into an
// unconfirmed downtime is a correction, and counts as having lasted.
func (s *state) trackJump(elapsed, jump time.Duration, jumped bool) bool {
	switch {
	case !jumped:
		s.Jump, s.JumpAge = 0, 0
	case s.confirmed && s.Gap > 0 && jump < 0 && jump >= -s.Gap-Tolerance:
		s.Jump, s.JumpAge = jump, Hold
	case (jump - s.Jump).Abs() > Tolerance:
		s.Jump, s.JumpAge = jump, 0
	default:
		s.JumpAge += elapsed
	}
	return s.JumpAge >= Hold
}
