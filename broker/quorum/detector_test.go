package quorum

import (
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/internal/testkit"
)

func TestMajorityRemaining(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		voters []time.Duration
		want   time.Duration
	}{
		{nil, noDeadline},
		{[]time.Duration{noDeadline}, noDeadline},
		{[]time.Duration{noDeadline, -1}, -1},
		{[]time.Duration{noDeadline, -1, 5}, 5},
		{[]time.Duration{noDeadline, 5, -1, 3}, 3},
		{[]time.Duration{noDeadline, -2, -1, 5, -3}, -1},
	} {
		if got := majorityRemaining(c.voters); got != c.want {
			t.Errorf("majorityRemaining(%v): got %v, want %v", c.voters, got, c.want)
		}
	}
}

// stall holds back a host's traffic for the given time, and then lets the traffic flow for a second.
func (c *cluster) stall(d time.Duration, h *host) {
	c.nw.Isolate(h.name)
	time.Sleep(d)
	c.nw.Rejoin(h.name)
	time.Sleep(time.Second)
}

// slowDown stalls a host for ever longer times, up to six heartbeat timeouts.
func (c *cluster) slowDown(h *host) {
	time.Sleep(time.Second)
	for _, ms := range []time.Duration{300, 400, 800, 1500, 3000} {
		c.stall(ms*time.Millisecond, h)
	}
}

func (c *cluster) expectLeader(leader *host, term uint64) {
	c.t.Helper()
	for _, h := range c.hosts {
		if s := h.group.State(); s.Term != term || s.Leader != leader.self() {
			c.t.Errorf("%s: got leader %q in term %d, want %q in term %d", h.name, s.Leader.Node, s.Term, leader.name, term)
		}
	}
}

// timeUntil returns the simulated time until done returns true.
func timeUntil(t *testing.T, what string, done func() bool) time.Duration {
	t.Helper()
	began := time.Now()
	for !done() {
		if time.Sleep(5 * time.Millisecond); time.Since(began) > waitTimeout {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
	return time.Since(began)
}

func TestSlowLeaderKeepsLeadership(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		leader := c.put("before")
		term := leader.group.State().Term
		c.slowDown(leader)
		c.expectLeader(leader, term)
	})
}

// The leader's ticker is blocked in a callback while no response arrives, as in a paused process.
func TestPausedLeaderDoesNotStepDown(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		const pause = 3 * time.Second
		var armed atomic.Bool
		c := newCluster(t, 2, func(cfg *NodeConfig) {
			cfg.ProposeTimeout = 100 * time.Millisecond
			cfg.Metrics.Proposed = func(uint32, time.Duration, error) {
				if armed.Swap(false) {
					time.Sleep(pause)
				}
			}
		})
		leader := c.put("before")
		time.Sleep(time.Second)
		term := leader.group.State().Term
		armed.Store(true)
		c.nw.Isolate(leader.name)
		leader.group.Propose([]byte("expires"))
		c.stall(pause+time.Second, leader)
		time.Sleep(2 * time.Second)
		c.expectLeader(leader, term)
	})
}

func TestLateFollowerDoesNotSuspectLeader(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		follower := c.others(c.put("before"))[0]
		time.Sleep(time.Second)
		follower.node.lateTicks.raise(fast.graceFor(time.Second), graceDecay, time.Now())
		c.nw.CutOneWay(c.leader().name, follower.name)
		if got := timeUntil(t, "it misses its leader", func() bool { return !follower.group.State().LeaderKnown }); got < 3*time.Second {
			t.Errorf("time until a follower that ran 1 s late suspects its leader: got %v, want at least 3s", got)
		}
	})
}

// A first pre-vote fails if the other follower still has a leader, and that follower's own fails because of its shorter log.
func TestLateFollowersReplaceAKilledLeaderPromptly(t *testing.T) {
	t.Parallel()
	for round := range 3 {
		testkit.Simulate(t, func(t *testing.T) {
			c := newCluster(t, 3, nil)
			old := c.put("before")
			ahead, behind := c.others(old)[0], c.others(old)[1]
			time.Sleep(time.Second + time.Duration(round)*20*time.Millisecond)
			c.nw.CutOneWay(old.name, behind.name)
			c.put("unseen", old)
			for _, h := range c.others(old) {
				h.node.lateTicks.raise(fast.maxGrace(), graceDecay, time.Now())
			}
			c.nw.Host(old.name).Kill()
			c.nw.HealAll()
			if got := timeUntil(t, "a new leader", func() bool { return ahead.group.State().Leading || behind.group.State().Leading }); got > 3*time.Second {
				t.Errorf("time to replace the leader in round %d: got %v, want at most 3s", round, got)
			}
		})
	}
}

// The limits are the detector's deadlines in simulated time, with the longest stagger.
func TestFailureDetectionDeadlines(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		slow, killed bool
		recovery     time.Duration
		want         time.Duration
	}{
		"killed":             {killed: true, want: 650 * time.Millisecond},
		"killed while slow":  {slow: true, killed: true, want: 650 * time.Millisecond},
		"silent":             {want: 1050 * time.Millisecond},
		"silent while slow":  {slow: true, want: 6500 * time.Millisecond},
		"silent a minute on": {slow: true, recovery: graceDecay, want: 1050 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				c := newCluster(t, 3, nil)
				c.put("before")
				if test.slow {
					c.slowDown(c.leader())
				}
				time.Sleep(time.Second + test.recovery)
				old := c.leader()
				rest := c.others(old)
				if test.killed {
					c.nw.Host(old.name).Kill()
				} else {
					c.nw.Isolate(old.name)
				}
				suspects := func(h *host) bool { return h.group.State().Leader != old.self() }
				got := timeUntil(t, "the leader is suspected", func() bool {
					return suspects(rest[0]) && suspects(rest[1]) && (test.killed || !old.group.State().Leading)
				})
				if got > test.want {
					t.Errorf("time to detect the failure: got %v, want at most %v", got, test.want)
				}
				c.put("after", rest...)
			})
		})
	}
}
