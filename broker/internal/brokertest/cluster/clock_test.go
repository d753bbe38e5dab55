package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

const (
	tenDays = 240 * time.Hour
	// retentionChecks is long enough for every kind of shard to check its age limit.
	retentionChecks = 70 * time.Second
	// replicaRetentionChecks is the same for Quorum shards.
	replicaRetentionChecks = 12 * time.Second
)

// expiring is a stream with an age limit and a cache whose keys have that TTL.
type expiring struct {
	t       *testing.T
	name    string
	age     time.Duration
	written []time.Time // by offset
}

func newExpiring(t *testing.T, at *simcluster.Node, durability string, age time.Duration) *expiring {
	t.Helper()
	e := &expiring{t: t, name: strings.ToLower(durability), age: age}
	brokertest.CreateStream(t, at, admin.StreamSpec{Name: brokertest.Named(e.name), Durability: durability, Retention: admin.Retention{MaxBytes: 1 << 20, MaxAge: admin.Duration(age)}})
	if durability != "Memory" {
		brokertest.CreateStream(t, at, brokertest.CacheSpec(e.name, durability, 1))
	}
	return e
}

// do calls f with a new client until it succeeds.
func (e *expiring) do(via *simcluster.Node, f func(context.Context, *client.Client) error) {
	e.t.Helper()
	c := via.Client()
	defer func() { _ = c.Close() }()
	testkit.Retry(e.t, "a request to "+e.name, 200*time.Millisecond, func(ctx context.Context) error { return f(ctx, c) })
}

func (e *expiring) cache(c *client.Client) *client.Cache {
	return c.Cache(brokertest.StreamOf(e.name).Namespace, e.name)
}

// write adds a record and a key.
func (e *expiring) write(via *simcluster.Node) {
	e.t.Helper()
	key := fmt.Sprint(len(e.written))
	e.do(via, func(ctx context.Context, c *client.Client) (err error) {
		if e.name != "memory" {
			_, err = e.cache(c).Put(ctx, key, []byte("v"), e.age)
		}
		if err == nil {
			_, err = c.Publish(ctx, brokertest.StreamOf(e.name), client.Message{Payload: []byte(key)})
		}
		return err
	})
	e.written = append(e.written, time.Now())
}

func (e *expiring) records(via *simcluster.Node) (all []client.Event) {
	e.t.Helper()
	var from uint64
	e.do(via, func(ctx context.Context, c *client.Client) error {
		for {
			events, next, err := c.Read(ctx, brokertest.StreamOf(e.name), client.ReadConfig{From: from})
			if expired, ok := errors.AsType[*client.CursorError](err); ok && expired.Available > from {
				from = expired.Available
				continue
			}
			if err != nil || next == from {
				return err
			}
			all, from = append(all, events...), next
		}
	})
	return all
}

func (e *expiring) keys(via *simcluster.Node) (n int) {
	e.t.Helper()
	e.do(via, func(ctx context.Context, c *client.Client) error {
		n = 0
		for i := range e.written {
			_, found, err := e.cache(c).Get(ctx, fmt.Sprint(i))
			if err != nil {
				return err
			}
			if found {
				n++
			}
		}
		return nil
	})
	return n
}

func (e *expiring) wantRecords(via *simcluster.Node, want int) {
	e.t.Helper()
	if got := len(e.records(via)); got != want {
		e.t.Errorf("%s has %d records, want %d", e.name, got, want)
	}
}

func (e *expiring) wantKeys(via *simcluster.Node, want int) {
	e.t.Helper()
	if e.name == "memory" {
		return
	}
	if got := e.keys(via); got != want {
		e.t.Errorf("%s has %d keys, want %d", e.name, got, want)
	}
}

// wantIntact requires all records and keys, and record times that are true.
func (e *expiring) wantIntact(via *simcluster.Node) {
	e.t.Helper()
	e.wantRecords(via, len(e.written))
	e.wantKeys(via, len(e.written))
	for _, r := range e.records(via) {
		at := e.written[r.Payload[0]-'0']
		if wrong := r.Metadata.Time.Sub(at); wrong.Abs() > 5*time.Second {
			e.t.Errorf("the time of record %s of %s is wrong by %v", r.Payload, e.name, wrong)
		}
	}
}

// leads returns the groups that a broker leads, according to that broker.
func leads(t *testing.T, n *simcluster.Node) (groups []uint32) {
	t.Helper()
	st, err := n.Admin().ClusterStatus(brokertest.Bounded(t))
	testkit.Must(t, err)
	for _, g := range st.Groups {
		if g.Leader == n.Name {
			groups = append(groups, g.Group)
		}
	}
	return groups
}

func leadAll(t *testing.T, n *simcluster.Node) {
	t.Helper()
	for group := range uint32(brokertest.DataGroups + 1) {
		testkit.Retry(t, "transfer leadership", 200*time.Millisecond, func(ctx context.Context) error {
			return n.Admin().TransferLeader(ctx, group, n.Name, "")
		})
	}
}

func wantClockProblem(t *testing.T, n *simcluster.Node, want string) {
	t.Helper()
	for _, problem := range []string{"skewed", "jumped", "disputed"} {
		if got := brokertest.Metric(t, n, "felix_clock_problem{"+problem+"}"); (got == 1) != (problem == want) {
			t.Errorf("%s reports %v for the clock problem %s, want the problem %q", n.Name, got, problem, want)
		}
	}
}

func TestLeaderWithWrongClockLosesNothingAndStopsLeading(t *testing.T) {
	testkit.Long(t)
	for name, step := range map[string]time.Duration{"fast": tenDays, "slow": -tenDays} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				c := brokertest.StartCluster(t)
				a, b := c.Node("a"), c.Node("b")
				e := newExpiring(t, a, "Quorum", 168*time.Hour)
				if step > 0 { // an earlier record would keep a slow clock from dating later ones
					e.write(a)
				}
				leadAll(t, a)
				a.StepClock(step)
				e.write(a) // before any comparison can have noticed the step
				time.Sleep(replicaRetentionChecks)
				e.write(a)
				if groups := leads(t, a); len(groups) > 0 {
					t.Errorf("the broker still leads the groups %v", groups)
				}
				if err := b.Admin().TransferLeader(brokertest.Bounded(t), 1, "a", ""); err == nil || !strings.Contains(err.Error(), "clock") {
					t.Errorf("transfer to the broker with the wrong clock: %v", err)
				}
				wantClockProblem(t, a, "skewed")
				wantClockProblem(t, b, "")
				if got := brokertest.Metric(t, a, "felix_clock_offset_seconds"); (time.Duration(got)*time.Second - step).Abs() > time.Second {
					t.Errorf("the reported offset is %v s", got)
				}
				st, err := b.Admin().ClusterStatus(brokertest.Bounded(t))
				testkit.Must(t, err)
				for _, member := range st.Brokers {
					if strings.Contains(member.ClockProblem, "240h") != (member.Node == "a") {
						t.Errorf("the status of %s has the clock problem %q", member.Node, member.ClockProblem)
					}
				}

				a.StepClock(-step)
				testkit.Eventually(t, "the broker leads again", func() bool {
					time.Sleep(time.Second)
					return len(leads(t, a)) > 0
				})
				wantClockProblem(t, a, "")
				e.write(a)
				a.Kill()
				time.Sleep(replicaRetentionChecks)
				e.wantIntact(b)
			})
		})
	}
}

func TestMemberThatStartsWithWrongClockLosesNothing(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.StartCluster(t)
		a, b, z := c.Node("a"), c.Node("b"), c.Node("z")
		durable, quorum := newExpiring(t, a, "Durable", time.Hour), newExpiring(t, a, "Quorum", time.Hour)
		durable.write(a)
		quorum.write(a)
		for _, n := range []*simcluster.Node{a, b, z} { // one of them owns each Durable shard
			n.Stop()
			n.StepClock(tenDays)
			n.Start()
			durable.write(n)
			time.Sleep(2 * time.Second)
			wantClockProblem(t, n, "skewed")
			durable.wantIntact(n)
			n.StepClock(-tenDays)
			c.AwaitInSync()
		}

		// After a power failure, only two brokers return, and their clocks disagree.
		for _, n := range c.Nodes() {
			n.PowerOff()
		}
		a.StepClock(tenDays)
		brokertest.StartConcurrently(t, a, b)
		quorum.write(a)
		time.Sleep(replicaRetentionChecks)
		quorum.wantIntact(a)
	})
}

func TestOwnerWithWrongClockExpiresNothingUntilCorrected(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.NewCluster(t)
		a := brokertest.AddMember(c, "a").Start()
		e := newExpiring(t, a, "Durable", 10*time.Second)
		brokertest.AddMember(c, "b").Start()
		c.AwaitInSync()
		time.Sleep(replicaRetentionChecks)
		e.write(a)
		a.StepClock(time.Hour)
		time.Sleep(20 * time.Second)
		e.wantRecords(a, 1)
		a.StepClock(-time.Hour)
		time.Sleep(replicaRetentionChecks)
		e.wantRecords(a, 0)
		e.wantKeys(a, 0)
	})
}

func TestRecordsDatedBeforeAMajorityExistedSurviveFailover(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.NewCluster(t)
		a := brokertest.AddMember(c, "a")
		a.StepClock(-tenDays)
		a.Start()
		b := brokertest.AddMember(c, "b").Start()
		e := newExpiring(t, a, "Quorum", 168*time.Hour)
		leadAll(t, a)
		e.write(a)
		time.Sleep(replicaRetentionChecks)
		wantClockProblem(t, a, "disputed")
		wantClockProblem(t, b, "disputed")
		leadAll(t, b)
		time.Sleep(replicaRetentionChecks)
		e.wantRecords(b, 1)

		z := brokertest.AddMember(c, "z").Start()
		c.AwaitInSync()
		time.Sleep(replicaRetentionChecks)
		wantClockProblem(t, a, "skewed")
		a.Kill()
		leadAll(t, z)
		time.Sleep(replicaRetentionChecks)
		e.wantRecords(z, 1)
	})
}

func TestClusterWhoseClocksAllJumpLosesNothing(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.StartCluster(t)
		a, z := c.Node("a"), c.Node("z")
		e := newExpiring(t, a, "Quorum", time.Hour)
		e.write(a)
		time.Sleep(replicaRetentionChecks)
		for _, n := range c.Nodes() {
			n.StepClock(tenDays)
		}
		z.ReplaceVolume()
		z.Start()
		c.AwaitInSync()
		leadAll(t, z)
		e.write(z)
		time.Sleep(replicaRetentionChecks)
		wantClockProblem(t, a, "jumped")
		e.wantIntact(z)
	})
}

func TestLeadersAreBalancedAfterAllClocksJump(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.StartCluster(t)
		a := c.Node("a")
		time.Sleep(replicaRetentionChecks)
		for _, n := range c.Nodes() {
			n.StepClock(tenDays)
		}
		time.Sleep(30 * time.Second)
		wantClockProblem(t, a, "jumped")
		if err := a.Admin().TransferLeader(brokertest.Bounded(t), 1, "", ""); err != nil {
			t.Errorf("transfer to the preferred broker: %v", err)
		}
		leadAll(t, a)
		testkit.Eventually(t, "another broker leads a group", func() bool {
			time.Sleep(time.Second)
			return len(leads(t, a)) <= brokertest.DataGroups
		})
	})
}

func TestStandaloneBrokerExpiresNothingBecauseOfAJump(t *testing.T) {
	for name, step := range map[string]time.Duration{"forward": tenDays, "backward": -tenDays} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				n := brokertest.NewCluster(t).AddStandalone("core").Start()
				durable, memory := newExpiring(t, n, "Durable", 10*time.Minute), newExpiring(t, n, "Memory", 10*time.Minute)
				both := []*expiring{durable, memory}
				for _, by := range []time.Duration{0, step} {
					n.StepClock(by)
					for _, e := range both {
						e.write(n)
					}
				}
				time.Sleep(retentionChecks)
				wantClockProblem(t, n, "jumped")
				memory.wantRecords(n, 2)
				durable.wantIntact(n)

				n.Kill()
				n.Start()
				durable.write(n)
				time.Sleep(retentionChecks)
				durable.wantRecords(n, 3)
				durable.wantKeys(n, 3)

				n.StepClock(-step)
				time.Sleep(retentionChecks)
				wantClockProblem(t, n, "")
				durable.wantRecords(n, 3)
				durable.wantKeys(n, 3)
				time.Sleep(10 * time.Minute)
				durable.wantRecords(n, 0)
				durable.wantKeys(n, 0)
			})
		})
	}
}

func TestStandaloneBrokerAcceptsACorrection(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		n := brokertest.NewCluster(t).AddStandalone("core")
		n.StepClock(-tenDays)
		n.Start()
		e := newExpiring(t, n, "Durable", 90*time.Minute)
		e.write(n)
		n.StepClock(tenDays)
		time.Sleep(time.Hour + retentionChecks)
		wantClockProblem(t, n, "")
		n.Stop()
		n.Start()
		e.write(n)
		e.wantRecords(n, 2)
		time.Sleep(30 * time.Minute)
		records := e.records(n)
		if len(records) != 1 || records[0].Metadata.Time.Sub(e.written[1]).Abs() > time.Second {
			t.Errorf("after the first record's age limit, the stream has %+v", records)
		}
	})
}

func TestStandaloneBrokerThatStartsWithFastClockWaitsForACorrection(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		n := brokertest.NewCluster(t).AddStandalone("core").Start()
		e := newExpiring(t, n, "Durable", 24*time.Hour)
		e.write(n)
		n.Stop()
		n.StepClock(tenDays)
		n.Start()
		time.Sleep(retentionChecks)
		e.wantRecords(n, 1)
		n.StepClock(-tenDays)
		time.Sleep(2 * time.Second)
		e.write(n)
		e.wantIntact(n)
		wantClockProblem(t, n, "")
	})
}

func TestClusterThatStartsWithFastClocksLosesNothing(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.NewCluster(t)
		all := []*simcluster.Node{brokertest.AddMember(c, "a").Start(), brokertest.AddMember(c, "b").Start(), brokertest.AddMember(c, "z").Start()}
		c.AwaitInSync()
		e := newExpiring(t, all[0], "Quorum", 24*time.Hour)
		e.write(all[0])
		wantDelay := func(want time.Duration) {
			t.Helper()
			for _, n := range all {
				if got := time.Duration(brokertest.Metric(t, n, "felix_clock_unconfirmed_downtime_seconds")) * time.Second; got.Round(time.Hour) != want {
					t.Errorf("unconfirmed downtime of %s: got %v, want %v", n.Name, got, want)
				}
			}
		}
		for _, n := range all {
			n.Stop()
			n.StepClock(tenDays)
		}
		brokertest.StartConcurrently(t, all...)
		time.Sleep(retentionChecks)
		e.wantRecords(all[0], 1)
		wantDelay(tenDays)
		all[0].StepClock(-tenDays)
		all[1].StepClock(-tenDays)
		time.Sleep(retentionChecks)
		e.wantIntact(all[0])
		wantDelay(0)
	})
}

func TestJumpDoesNotEndAClaim(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, _, n := brokertest.StartCore(t)
		c := n.Client()
		brokertest.PublishNumbers(t, c, "s", 0, 1)
		g := c.Group(brokertest.StreamOf("s"), "workers")
		poll := func(want int) {
			t.Helper()
			if got, err := g.Poll(ctx, 0, client.PollOptions{Visibility: 5 * time.Second}); err != nil || len(got) != want {
				t.Fatalf("polled %d records, %v; want %d", len(got), err, want)
			}
		}
		poll(1)
		n.StepClock(tenDays)
		poll(0)
		time.Sleep(6 * time.Second)
		poll(1)
	})
}
