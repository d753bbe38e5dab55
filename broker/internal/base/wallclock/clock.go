package wallclock

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/base/background"
	"felix.dev/felix/internal/base/iolock"
)

const (
	updateInterval = time.Second
	// readingLifetime is how long a peer's clock reading counts toward a majority.
	readingLifetime = time.Minute
	// maxRoundTrip is the round-trip time above which Observe discards a peer's clock reading as too inaccurate.
	maxRoundTrip = 2 * measurementError
)

// Config configures a Clock.
type Config struct {
	// Host is the host's clock. It defaults to time.Now. If its results have a monotonic reading, the Clock uses it to
	// measure elapsed time, so a test can advance both readings to simulate the passage of time.
	Host func() time.Time
	// Trusted makes the Clock return Host's results unchecked. A trusted Clock stores nothing, ignores its peers and
	// calls Host only in Now and Cutoff.
	Trusted bool
	// FS and Path locate the file that carries the state across restarts. Without a Path, nothing is stored.
	FS   vfs.FS
	Path string
	Log  *slog.Logger // required
	// Background receives the failures of background work. It may be nil.
	Background *background.Tracker

	slept func() time.Duration // returns the host's total suspended time; defaults to hostSlept
}

// Clock provides the broker's time, which it protects against jumps and skew of the host's clock.
type Clock struct {
	cfg       Config
	origin    time.Time // the instant from which elapsed time is measured
	monotonic bool      // cfg.Host provides monotonic readings, and origin is one of its results
	opened    *snapshot // the state at the end of Open; nil if the clock is trusted
	current   atomic.Pointer[snapshot]

	mu    sync.Mutex // guards peers, and serializes replacing current
	peers map[string]*peer

	saveMu iolock.Mutex // guards saved, and serializes writing the file
	saved  *snapshot    // the snapshot last written to the file
}

// snapshot is an immutable copy of the clock's state, which Clock.update publishes for lock-free readers.
type snapshot struct {
	state

	at    time.Duration // time of the update, measured from Clock.origin
	slept time.Duration // time that the host was suspended since Open, which the monotonic clock omits
	// lastSlept is the value of Config.slept that is already included in slept.
	lastSlept time.Duration
}

// sleptSince returns the suspended time that the snapshot does not include yet. total is a result of Config.slept.
func (s *snapshot) sleptSince(total time.Duration) time.Duration {
	if more := total - s.lastSlept; more > time.Second { // a smaller difference is measurement noise
		return more
	}
	return 0
}

// steppedSince reports whether the time has changed by more than Tolerance since an earlier snapshot, apart from elapsing.
func (s *snapshot) steppedSince(earlier *snapshot) bool {
	return !agree(s.Time, earlier.Time.Add(s.at-earlier.at))
}

type peer struct {
	responded bool
	reading   *Reading // the peer's last reading; nil if the peer reports no clock
	readAt    time.Duration
}

// Open returns a Clock that resumes from the state stored at cfg.Path. It ignores a file that cannot be read.
func Open(cfg Config) *Clock {
	if cfg.Host == nil {
		cfg.Host = time.Now
	}
	if cfg.Trusted {
		c := &Clock{cfg: cfg}
		c.current.Store(&snapshot{})
		return c
	}
	if cfg.slept == nil {
		cfg.slept = hostSlept
	}
	host, slept := cfg.Host(), cfg.slept()
	c := &Clock{cfg: cfg, origin: time.Now(), monotonic: host != host.Round(0)} // Round(0) strips a monotonic reading, if any
	if c.monotonic {
		c.origin = host
	}
	s := state{Time: host.Round(0)}
	if stored, ok := c.load(); ok {
		s = stored
		s.resume(host.Round(0))
	}
	c.current.Store(&snapshot{state: s, lastSlept: slept})
	c.update(nil)
	c.opened = c.current.Load()
	if gap := c.opened.Gap; gap > 0 {
		cfg.Log.Warn("the clock shows a long downtime; expiry of older data is delayed in case the clock is wrong", "downtime", gap.Round(time.Second))
	}
	return c
}

// read returns the host's wall clock and the time that has elapsed since Open.
func (c *Clock) read(slept time.Duration) (host time.Time, elapsed time.Duration) {
	host = c.cfg.Host()
	if c.monotonic {
		return host.Round(0), host.Sub(c.origin) + slept
	}
	return host, time.Since(c.origin) + slept
}

func (c *Clock) now() (s *snapshot, now, host time.Time) {
	s = c.current.Load()
	if c.cfg.Trusted {
		host = c.cfg.Host().Round(0)
		return s, host, host
	}
	host, elapsed := c.read(s.slept)
	now = s.Time.Add(elapsed - s.at)
	if !agree(host.Add(-s.Offset), now) { // the host may have been suspended since the last update
		now = now.Add(s.sleptSince(c.cfg.slept()))
	}
	if s.Offset == 0 && agree(host, now) {
		now = host
	}
	return s, now, host
}

// Now returns the broker's time. It has no monotonic reading, so do not use it to measure intervals.
func (c *Clock) Now() time.Time {
	_, now, _ := c.now()
	return now
}

// Cutoff returns the time before which a record is known to be older than maxAge.
func (c *Clock) Cutoff(maxAge time.Duration) time.Time {
	s, now, _ := c.now()
	return s.cutoff(now, maxAge)
}

// MayExpireKeys reports whether cache keys whose deadline has passed may be deleted.
func (c *Clock) MayExpireKeys() bool { return c.current.Load().mayExpireKeys() }

// Trusted reports whether Config.Trusted is set, so that the clock returns the host's time unchecked.
func (c *Clock) Trusted() bool { return c.cfg.Trusted }

// Reading returns the clock's current state, or the zero Reading if the clock is trusted.
func (c *Clock) Reading() Reading {
	if c.cfg.Trusted {
		return Reading{}
	}
	s, now, host := c.now()
	r := Reading{Time: now.UTC(), Host: host.UTC(), Confirmed: s.confirmed, Estimated: s.estimated, Problem: s.problem, Steps: s.Steps}
	if s.Gap > longDowntime { // a correction can leave the short time for which the broker was really down
		r.Gap, r.GapAge = s.Gap, s.GapAge
	}
	return r
}

// Describe explains the reading's problem. It returns "" if there is none.
func (r *Reading) Describe() string {
	offset, direction := r.Host.Sub(r.Time).Round(time.Second), "ahead"
	if offset < 0 {
		offset, direction = -offset, "back"
	}
	switch r.Problem {
	case Skewed:
		return fmt.Sprintf("the host's clock is set %v %s compared with the cluster; the broker expires nothing and gives up leadership", offset, direction)
	case Jumped:
		return fmt.Sprintf("the host's clock jumped %v %s; the broker keeps its previous time for up to an hour", offset, direction)
	case Disputed:
		return "the brokers' clocks disagree and none has a majority; expiry follows the earliest clock"
	}
	return ""
}

// BeginServing must be called before the clock timestamps records. From then on, the clock records its steps.
//
// If the host's clock or the stored time is wrong, BeginServing stores the correction at once. A broker that restarted
// without it would use the wrong time again, and too few peers may be running to outvote it.
func (c *Clock) BeginServing() {
	if c.cfg.Trusted {
		return
	}
	c.update(func(s *snapshot) { s.serving = true })
	if s := c.current.Load(); s.problem.WrongHost() || s.steppedSince(c.opened) {
		c.saveIfDue()
	}
}

// SetPeers sets the IDs of the cluster's other brokers. Observe ignores readings from brokers that are not listed.
func (c *Clock) SetPeers(nodes []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	peers := make(map[string]*peer, len(nodes))
	for _, node := range nodes {
		if peers[node] = c.peers[node]; peers[node] == nil {
			peers[node] = &peer{}
		}
	}
	c.peers = peers
}

// Observe compares the clock with a reading that a peer took during a round trip that has just ended. r is nil if the
// peer reports no clock.
func (c *Clock) Observe(node string, r *Reading, roundTrip time.Duration) {
	if roundTrip > maxRoundTrip {
		return
	}
	c.update(func(s *snapshot) {
		if p := c.peers[node]; p != nil {
			_, elapsed := c.read(s.slept)
			*p = peer{responded: true, reading: r, readAt: elapsed - roundTrip/2}
		}
	})
}

// ObservedWithin reports whether Observe has accepted a response from the peer within the last d.
func (c *Clock) ObservedWithin(node string, d time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.peers[node]
	return p != nil && p.responded && c.current.Load().at-p.readAt < d
}

// LearnSteps stores a peer's clock steps, so that records that the peer timestamped before a step do not expire early.
func (c *Clock) LearnSteps(node string, steps []Step) {
	if len(steps) == 0 || slices.Equal(steps, c.current.Load().PeerSteps[node]) {
		return
	}
	c.update(func(s *snapshot) {
		all := map[string][]Step{}
		maps.Copy(all, s.PeerSteps)
		all[node], s.PeerSteps = steps[max(len(steps)-maxSteps, 0):], all
	})
}

// update applies the change callback, if any, and recomputes the time from the host's clock and the peers' readings.
func (c *Clock) update(change func(*snapshot)) {
	if c.cfg.Trusted {
		return
	}
	c.mu.Lock()
	before := c.current.Load()
	next := *before
	more := next.sleptSince(c.cfg.slept())
	next.slept, next.lastSlept = next.slept+more, next.lastSlept+more
	if change != nil {
		change(&next)
	}
	e := evidence{voters: 1}
	e.host, next.at = c.read(next.slept)
	for _, p := range c.peers {
		if !p.responded || p.reading != nil {
			e.voters++
		}
		e.anyPeerResponded = e.anyPeerResponded || p.responded
		if p.reading == nil {
			continue
		}
		r, age := *p.reading, next.at-p.readAt
		r.Time, r.Host = r.Time.Add(age), r.Host.Add(age)
		if e.times = append(e.times, r.Time); age < readingLifetime {
			e.peers = append(e.peers, r)
		}
	}
	next.update(next.at-before.at, e)
	c.current.Store(&next)
	c.mu.Unlock()

	logForwardSteps(c.cfg.Log, before.Steps, next.Steps, "self")
	for node, steps := range next.PeerSteps {
		logForwardSteps(c.cfg.Log, before.PeerSteps[node], steps, node)
	}
	switch r := (Reading{Time: next.Time, Host: e.host, Problem: next.problem}); next.problem {
	case before.problem:
	case "":
		c.cfg.Log.Info("the broker follows the host's clock again")
	default:
		c.cfg.Log.Warn("clock problem: check the host's time synchronization", "problem", string(next.problem), "detail", r.Describe())
	}
}

// logForwardSteps logs each new forward step. The broker parameter identifies the broker whose clock stepped.
func logForwardSteps(log *slog.Logger, known, steps []Step, broker string) {
	for _, step := range steps {
		if step.By > 0 && !slices.ContainsFunc(known, func(k Step) bool { return k.At.Equal(step.At) }) {
			log.Warn("a broker's time stepped forward; age retention is delayed for up to one age limit, so streams may use more disk space",
				"delay", step.By.Round(time.Second), "broker", broker, "at", step.At)
		}
	}
}

// Run updates the clock every second and periodically saves its state, until ctx ends.
func (c *Clock) Run(ctx context.Context) {
	ticker := time.NewTicker(updateInterval)
	defer ticker.Stop()
	for ctx.Err() == nil {
		select {
		case <-ticker.C:
		case <-ctx.Done():
		}
		c.update(nil)
		c.saveIfDue()
	}
}
