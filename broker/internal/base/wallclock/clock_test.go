package wallclock

import (
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/vfs/faultfs"
)

const (
	day  = 24 * time.Hour
	week = 7 * day
)

// testBroker is a clock on a host whose wall clock differs from the bubble's by skew.
type testBroker struct {
	*Clock

	name        string
	disk        vfs.FS
	skew, slept time.Duration
	down        bool
	old         bool // reports no clock
}

type testCluster []*testBroker

// simulate starts one broker for each skew.
func simulate(t *testing.T, skews []time.Duration, test func(*testing.T, testCluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		var c testCluster
		for i, skew := range skews {
			c = append(c, &testBroker{name: fmt.Sprint("n", i), disk: faultfs.New(1), skew: skew})
		}
		c.start(c...)
		test(t, c)
	})
}

func (c testCluster) start(brokers ...*testBroker) {
	for _, b := range brokers {
		b.down = false
		b.Clock = Open(Config{
			Host: func() time.Time { return time.Now().Add(b.skew) }, FS: b.disk, Path: "/clock.json",
			Log: slog.New(slog.DiscardHandler), slept: func() time.Duration { return b.slept },
		})
		var peers []string
		for _, other := range c {
			if other != b {
				peers = append(peers, other.name)
			}
		}
		b.SetPeers(peers)
	}
	c.exchange()
	for _, b := range brokers {
		b.BeginServing()
	}
	c.exchange()
}

func (c testCluster) exchange() {
	for _, b := range c {
		if b.down {
			continue
		}
		for _, other := range c {
			switch {
			case other == b || other.down:
			case other.old:
				b.Observe(other.name, nil, 0)
			default:
				r := other.Reading()
				b.LearnSteps(other.name, r.Steps)
				b.Observe(other.name, &r, 0)
			}
		}
		b.update(nil)
		b.saveIfDue()
	}
}

func (c testCluster) run(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); c.exchange() {
		time.Sleep(min(30*time.Second, time.Until(end)))
	}
}

// want checks the broker's problem, and by how much its time and its cutoff for a week differ from the bubble's.
func (b *testBroker) want(t *testing.T, problem Problem, now, cutoff time.Duration) {
	t.Helper()
	got, gotNow, gotCutoff := b.Reading().Problem, time.Until(b.Now()), time.Until(b.Cutoff(week).Add(week))
	if got != problem || gotNow != now || gotCutoff != cutoff {
		t.Errorf("%s: problem %q, time %v, cutoff %v; want %q, %v, %v", b.name, got, gotNow, gotCutoff, problem, now, cutoff)
	}
}

func TestStepHasNoEffectBeforeTheNextUpdate(t *testing.T) {
	simulate(t, []time.Duration{0}, func(t *testing.T, c testCluster) {
		for _, c[0].skew = range []time.Duration{day, -day} {
			c[0].want(t, "", 0, 0)
		}
		c[0].skew = time.Second
		c[0].want(t, "", time.Second, time.Second)
	})
}

func TestSleepIsNotAJump(t *testing.T) {
	simulate(t, []time.Duration{0}, func(t *testing.T, c testCluster) {
		c[0].skew, c[0].slept = 8*time.Hour, 8*time.Hour
		c[0].want(t, "", 8*time.Hour, 8*time.Hour) // before any update
		c.exchange()
		c[0].want(t, "", 8*time.Hour, 8*time.Hour)
	})
}

func TestSleepDoesNotHideAJump(t *testing.T) {
	simulate(t, []time.Duration{0}, func(t *testing.T, c testCluster) {
		c[0].skew, c[0].slept = day+time.Hour, time.Hour
		c[0].want(t, "", time.Hour, time.Hour)
		c.exchange()
		c[0].skew, c[0].slept = day+2*time.Hour, 2*time.Hour
		c[0].want(t, Jumped, 2*time.Hour, 2*time.Hour)
	})
}

func TestDelayOfRetentionIsLoggedOnce(t *testing.T) {
	simulate(t, []time.Duration{0, -day}, func(t *testing.T, c testCluster) {
		var logs [2]strings.Builder
		for i, b := range c {
			b.cfg.Log = slog.New(slog.NewTextHandler(&logs[i], nil))
		}
		c[1].skew = 0
		c.run(5 * time.Minute)
		if got := logs[1].String(); strings.Count(got, "delay=24h0m0s broker=self") != 1 {
			t.Errorf("the corrected broker logged:\n%s", got)
		}
		if got := logs[0].String(); strings.Count(got, "delay=24h0m0s broker=n1") != 1 {
			t.Errorf("its peer logged:\n%s", got)
		}
	})
}

func TestLastingJumpIsAcceptedDespiteRestarts(t *testing.T) {
	for _, jump := range []time.Duration{10 * day, -10 * day} {
		simulate(t, []time.Duration{0}, func(t *testing.T, c testCluster) {
			b := c[0]
			b.skew = jump
			c.exchange()
			for range 5 {
				c.run(10 * time.Minute)
				c.start(b)
				b.want(t, Jumped, 0, 0)
			}
			c.run(11 * time.Minute)
			c.start(b)
			b.want(t, "", jump, min(jump, 0))
			time.Sleep(week)
			b.want(t, "", jump, jump)
		})
	}
}

func TestLongDowntimeDelaysExpiry(t *testing.T) {
	simulate(t, []time.Duration{0}, func(t *testing.T, c testCluster) {
		b := c[0]
		time.Sleep(10 * day)
		c.start(b)
		b.want(t, "", 0, -10*day)
		if b.MayExpireKeys() {
			t.Error("keys may be deleted at once")
		}
		c.run(keyGrace)
		c.start(b)
		b.want(t, "", 0, -10*day)
		if !b.MayExpireKeys() || !b.Cutoff(time.Minute).Equal(time.Now().Add(-time.Minute)) {
			t.Error("keys, or records with a short age limit, do not expire")
		}
		c.run(Hold)
		b.want(t, "", 0, 0)
	})
}

func TestClockThatIsCorrectedBetweenTwoStarts(t *testing.T) {
	for _, wrong := range []time.Duration{10 * day, -10 * day} {
		simulate(t, []time.Duration{0}, func(t *testing.T, c testCluster) {
			for _, c[0].skew = range []time.Duration{wrong, 0} {
				c.start(c[0])
			}
			c[0].want(t, "", 0, 0)
		})
	}
}

func TestRecordsDatedByAnEstimateOutliveTheCorrection(t *testing.T) {
	simulate(t, []time.Duration{0}, func(t *testing.T, c testCluster) {
		b := c[0]
		time.Sleep(10 * day)
		b.skew = -1000 * day // the hardware clock was reset
		c.start(b)
		b.want(t, Jumped, -10*day, -10*day)
		b.skew = 0
		c.run(2 * Hold)
		b.want(t, "", 0, -10*day)
	})
}

func TestMinorityStaysSkewed(t *testing.T) {
	simulate(t, []time.Duration{day, 0, 0}, func(t *testing.T, c testCluster) {
		c.run(2 * Hold)
		c[0].want(t, Skewed, 0, -2*Hold)
		c[1].want(t, "", 0, 0)
		if c[0].MayExpireKeys() || !c[1].MayExpireKeys() {
			t.Error("only the skewed broker must retain expired keys")
		}
		c[0].skew = 12 * time.Second
		c.exchange()
		c[0].want(t, Skewed, 0, -2*Hold)
		c[0].skew = 0
		c.exchange()
		c[0].want(t, "", 0, 0)
	})
}

func TestSmallStepsAddUp(t *testing.T) {
	simulate(t, []time.Duration{0, 0, 0}, func(t *testing.T, c testCluster) {
		for range 6 {
			c[0].skew += 10 * time.Second
			c.exchange()
		}
		c[0].want(t, Skewed, 0, 0)
		c[1].want(t, "", 0, 0)
	})
}

func TestClusterAcceptsACorrectionOfMostHosts(t *testing.T) {
	simulate(t, []time.Duration{-day, -day, -day}, func(t *testing.T, c testCluster) {
		c[0].skew = 0
		c.run(time.Minute)
		c[1].skew = 0
		c.run(Hold - time.Minute)
		c[0].want(t, Jumped, -day, -day)
		c.run(3 * time.Minute)
		c[0].want(t, "", 0, -day)
		c[1].want(t, "", 0, -day)
		if r := c[2].Reading(); r.Problem != Skewed || !r.Time.Equal(time.Now()) {
			t.Errorf("the uncorrected broker reads %+v", r)
		}
	})
}

func TestRestartedBrokersDoNotOutvoteARunningOne(t *testing.T) {
	simulate(t, []time.Duration{0, 0, 0}, func(t *testing.T, c testCluster) {
		c[1].skew, c[2].skew = day, day
		c.start(c[1], c[2])
		c[1].want(t, Jumped, 0, 0)
		c[0].want(t, "", 0, 0)
	})
}

func TestClusterThatStartsWithFastClocksWaitsForACorrection(t *testing.T) {
	for correct := range 4 { // 3 makes all clocks fast
		simulate(t, []time.Duration{0, 0, 0}, func(t *testing.T, c testCluster) {
			for i, b := range c {
				if i != correct {
					b.skew = 10 * day
				}
			}
			c.start(c...)
			for _, restarted := range c {
				c.run(time.Minute)
				c.start(restarted)
				for _, b := range c {
					fast := time.Until(b.Now()) // 0 if the others heard the correct broker first
					if early := time.Until(b.Cutoff(week).Add(week)); early > 0 || b.Reading().Gap != fast {
						t.Errorf("%s after a restart of %s: expiry %v early, downtime %v; want 0, %v", b.name, restarted.name, early, b.Reading().Gap, fast)
					}
					if fast > 0 && b.MayExpireKeys() {
						t.Errorf("MayExpireKeys of %s with a time that is %v fast: got true, want false", b.name, fast)
					}
				}
			}
			for _, b := range c {
				b.skew = 0
				c.run(time.Minute)
			}
			for _, b := range c {
				b.want(t, "", 0, 0)
			}
		})
	}
}

func TestClusterDowntimeDelaysExpiryOnAnEmptyBrokerToo(t *testing.T) {
	simulate(t, []time.Duration{0, 0, 0}, func(t *testing.T, c testCluster) {
		time.Sleep(10 * day)
		c[0].disk = faultfs.New(1)
		c.start(c...)
		for _, cutoff := range []time.Duration{-10 * day, 0} {
			for _, b := range c {
				b.want(t, "", 0, cutoff)
			}
			c.run(Hold)
		}
	})
}

func TestRunningBrokersConfirmTheDowntimeOfAPeer(t *testing.T) {
	simulate(t, []time.Duration{0, 0, 0}, func(t *testing.T, c testCluster) {
		c[0].down = true
		c.run(2 * Hold)
		c.start(c[0])
		for _, b := range c {
			b.want(t, "", 0, 0)
		}
	})
}

func TestPeerWithoutClockIsNoEvidence(t *testing.T) {
	simulate(t, []time.Duration{0, 0, 0}, func(t *testing.T, c testCluster) {
		c[1].old, c[2].old = true, true
		c[1].skew, c[2].skew = day, day
		c[2].down = true
		c.start(c[0])
		c.run(2 * Hold)
		c[0].want(t, "", 0, 0)
	})
}

func TestDisputeExpiresByTheEarliestClock(t *testing.T) {
	simulate(t, []time.Duration{0, -day}, func(t *testing.T, c testCluster) {
		c.run(2 * Hold)
		c[0].want(t, Disputed, 0, -day)
		c[1].want(t, Disputed, -day, -day)
		c[1].skew = 0
		c.run(time.Minute)
		c[0].want(t, "", 0, -day)
		c[1].want(t, "", 0, -day)
	})
}

func TestMemberExpiresNothingBeforeItHearsAPeer(t *testing.T) {
	simulate(t, []time.Duration{0, 0}, func(t *testing.T, c testCluster) {
		c[1].down = true
		c.start(c[0])
		if c[0].MayExpireKeys() || c[0].Cutoff(time.Second).After(time.Unix(0, 0)) {
			t.Error("the broker expires data")
		}
		c[1].down = false
		c.exchange()
		c[0].want(t, "", 0, 0)
	})
}

func TestSlowResponseIsNoEvidence(t *testing.T) {
	simulate(t, []time.Duration{0, 0, 0}, func(t *testing.T, c testCluster) {
		r := c[1].Reading()
		time.Sleep(time.Hour)
		c[0].Observe("n1", &r, time.Hour)
		c[0].Observe("n2", &r, time.Hour)
		c[0].want(t, "", 0, 0)
	})
}

func TestMergedStepsNeverExpireEarlier(t *testing.T) {
	var all, merged []Step
	now := time.Unix(1e9, 0)
	for i := range 5 * maxSteps {
		by := time.Duration(i*7%11-4) * time.Hour
		now = now.Add(time.Duration(1+i%5)*time.Hour + by)
		all, merged = append(all, Step{now, by}), addStep(merged, Step{now, by})
		for period := time.Hour; period < 20*day; period *= 2 {
			if got, want := withoutSteps(now, merged, period), withoutSteps(now, all, period); got.After(want) {
				t.Fatalf("step %d, period %v: %v is after %v", i, period, got, want)
			}
		}
	}
	if len(merged) > maxSteps {
		t.Errorf("%d steps are remembered", len(merged))
	}
}

func TestReadsVersion1(t *testing.T) {
	data, err := os.ReadFile("testdata/clock-v1.json")
	if err != nil {
		t.Fatal(err)
	}
	s, err := decode(data)
	if err != nil || s.Time.Unix() != 946684800 || s.Offset != time.Minute || s.Jump != time.Minute || s.JumpAge != time.Second ||
		s.Gap != 2*time.Hour || s.GapAge != time.Second || len(s.Steps) != 1 || len(s.PeerSteps["n2"]) != 1 {
		t.Errorf("decoded %+v, %v", s, err)
	}
}

func FuzzOpen(f *testing.F) {
	golden, err := os.ReadFile("testdata/clock-v1.json")
	if err != nil {
		f.Fatal(err)
	}
	for _, seed := range [][]byte{golden, nil, []byte(`{"version":2,"time":"2999-01-01T00:00:00Z"}`)} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		disk := faultfs.New(1)
		if err := vfs.WriteFileAtomic(disk, "/clock.json", data, 0o600); err != nil {
			t.Fatal(err)
		}
		c := Open(Config{FS: disk, Path: "/clock.json", Log: slog.New(slog.DiscardHandler)})
		if cutoff := c.Cutoff(time.Hour); cutoff.After(c.Now().Add(-time.Minute)) {
			t.Errorf("the cutoff is %v at %v", cutoff, c.Now())
		}
		if _, err := decode(data); err != nil && !agree(c.Now(), time.Now()) {
			t.Errorf("an invalid file set the time to %v", c.Now())
		}
	})
}

// A broker with a new volume has only its peers to tell it that its host is wrong. After a power failure, too few of them
// may return to form a majority.
func TestCorrectionIsStoredBeforeServing(t *testing.T) {
	simulate(t, []time.Duration{0, 0, 0, 0}, func(t *testing.T, c testCluster) {
		fresh := c[0]
		fresh.disk, fresh.skew = faultfs.New(2), week
		cfg := fresh.cfg
		cfg.FS = fresh.disk
		fresh.Clock = Open(cfg)
		fresh.SetPeers([]string{"n1", "n2", "n3"})
		for _, other := range c[1:] {
			fresh.Observe(other.name, new(other.Reading()), 0)
		}
		fresh.BeginServing()

		c[3].down = true
		c.start(c[:3]...)
		if got := time.Until(fresh.Now()); got != 0 {
			t.Errorf("time after a restart of three brokers: got an error of %v, want 0", got)
		}
	})
}

// The stored time is wrong too if the broker ran alone on a fast host, whose clock was then corrected.
func TestCorrectionOfTheStoredTimeIsStoredBeforeServing(t *testing.T) {
	simulate(t, []time.Duration{0, 0, 0, 0}, func(t *testing.T, c testCluster) {
		b := c[0]
		b.disk, b.skew = faultfs.New(2), week
		cfg := b.cfg
		cfg.FS = b.disk
		Open(cfg).saveIfDue()

		b.skew = 0
		b.Clock = Open(cfg)
		b.SetPeers([]string{"n1", "n2", "n3"})
		for _, other := range c[1:] {
			b.Observe(other.name, new(other.Reading()), 0)
		}
		b.BeginServing()
		b.want(t, "", 0, 0)

		c[2].down, c[3].down = true, true
		c.start(c[:2]...)
		if got := time.Until(b.Now()); got != 0 {
			t.Errorf("time after a restart of two brokers: got an error of %v, want 0", got)
		}
	})
}
