package quorum

import (
	"testing"
	"time"

	"felix.dev/felix/internal/testkit"
)

func TestGraceRisesWithDelaysAndDecays(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	var m graceMeter
	start := time.Now()
	for _, step := range []struct{ at, delay, want time.Duration }{
		{0, -ms, 0},
		{0, 100 * ms, 400 * ms},
		{30 * time.Second, 10 * ms, 200 * ms},
		{time.Minute, 0, 0},
		{time.Minute, time.Hour, 5 * time.Second},
		{90 * time.Second, 700 * ms, 2800 * ms},
		{time.Hour, 0, 0},
	} {
		now := start.Add(step.at)
		m.raise(fast.graceFor(step.delay), graceDecay, now)
		if got := m.current(now); got != step.want {
			t.Errorf("grace after a delay of %v at %v: got %v, want %v", step.delay, step.at, got, step.want)
		}
	}
}

func TestGraceOutlastsOnlyRepeatedDelays(t *testing.T) {
	t.Parallel()
	for delays, want := range map[int]bool{1: false, 2: true} {
		n, now := &Node{cfg: NodeConfig{Timings: fast}}, time.Now()
		for range delays {
			now = now.Add(3 * time.Second)
			n.observeTick(2*time.Second, now)
		}
		if got := n.ownGrace(now.Add(pauseDecay)); got > 0 != want {
			t.Errorf("grace %v after %d delays of 2s: got %v, want a positive one: %t", pauseDecay, delays, got, want)
		}
	}
}

// A pause justifies a longer grace period than repeated delays do, but that period ends sooner.
func TestPauseKeepsTheGraceOfEarlierDelays(t *testing.T) {
	t.Parallel()
	paused, unpaused, start := &Node{cfg: NodeConfig{Timings: fast}}, &Node{cfg: NodeConfig{Timings: fast}}, time.Now()
	paused.observeTick(500*time.Millisecond, start)
	unpaused.observeTick(500*time.Millisecond, start)
	resumed := start.Add(5 * time.Second)
	paused.observeTick(4*time.Second, resumed)
	if got, want := paused.ownGrace(resumed), fast.maxGrace(); got != want {
		t.Errorf("grace right after the pause: got %v, want %v", got, want)
	}
	later := resumed.Add(pauseDecay)
	if got, want := paused.ownGrace(later), unpaused.ownGrace(later); got != want || got == 0 {
		t.Errorf("grace %v after the pause: got %v, want the earlier delay's %v", pauseDecay, got, want)
	}
}

// After a pause, other timers can fire before the ticker has recorded its delay.
func TestGraceIncludesOverdueTick(t *testing.T) {
	t.Parallel()
	n := &Node{cfg: NodeConfig{Timings: fast}, startedAt: time.Now()}
	n.tickDue.Store(int64(time.Second))
	if got, want := n.ownGrace(n.startedAt.Add(2*time.Second)), 4*time.Second; got != want {
		t.Errorf("grace with a tick that is 1 s overdue: got %v, want %v", got, want)
	}
}

// An outage must not slow the next failover, and one peer's delays must not excuse another peer.
func TestGraceIgnoresOutagesAndOtherPeers(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		leader := c.put("before")
		late, cut := c.others(leader)[0], c.others(leader)[1]
		time.Sleep(time.Second)
		c.stall(400*time.Millisecond, late)
		c.stall(900*time.Millisecond, cut)
		if got := leader.node.Grace(late.name); got < 500*time.Millisecond {
			t.Errorf("grace for the late peer: got %v, want at least 500ms", got)
		}
		if got := leader.node.Grace(cut.name); got > 50*time.Millisecond {
			t.Errorf("grace for the peer that was cut off: got %v, want at most 50ms", got)
		}
	})
}
