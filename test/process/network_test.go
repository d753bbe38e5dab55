//go:build chaos

package process

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// An isolated leader rejects publishes with a reason, and clients that know other brokers move to them. No subscriber
// receives a record that only the isolated leader has stored.
func TestMinorityRejectsPublishes(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		rng := testkit.Rand(t)
		c := startSimulated(t, 3, rng)
		c.create(streamQuorum, "Quorum")
		w := newWorkload(c)
		for range 3 {
			leader := c.leader(streamQuorum, 0)
			// There are clients on both sides of the partition, and some know only one broker.
			stuck := w.pinned(streamQuorum, leader)
			w.follow(streamQuorum, 0, c.others(leader)[0])
			stop := w.burst(flow{stream: streamQuorum, via: leader, how: client.PublisherConfig{Idempotent: true, MaxBatchRecords: 2}, burst: 32}, rng)
			w.awaitProgress()
			c.isolate(leader)
			told := stuck.refused()
			c.until("the minority refuses", func() bool { return stuck.refused() > told+2 || w.ctx.Err() != nil })
			if err := stuck.last(); !errors.Is(err, client.ErrRetryable) && !errors.Is(err, client.ErrOutcomeUnknown) {
				t.Errorf("the minority says %v", err)
			} else {
				t.Logf("the minority says: %v", err)
			}
			w.awaitProgress()
			c.leader(streamQuorum, 0, leader)
			stuck.stop()
			c.heal()
			c.untilInSync()
			w.awaitProgress()
			stop()
		}
		w.finish()
	})
}

// Publishes continue while links of the leader are cut in one direction, to or from one or both followers.
func TestOneWayPartitions(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		rng := testkit.Rand(t)
		c := startSimulated(t, 3, rng)
		c.create(streamQuorum, "Quorum")
		w := newWorkload(c)
		for _, m := range c.members {
			w.follow(streamQuorum, 0, m)
			w.publish(flow{stream: streamQuorum, via: m, how: client.PublisherConfig{Idempotent: true}, burst: 8}, rng)
		}
		nw := c.sim.Net
		for _, cut := range []func(l string, others []string){
			func(l string, o []string) { nw.CutOneWay(l, o[0]) },
			func(l string, o []string) { nw.CutOneWay(o[0], l) },
			func(l string, o []string) { nw.CutOneWay(l, o[0]); nw.CutOneWay(l, o[1]) },
			func(l string, o []string) { nw.CutOneWay(o[0], l); nw.CutOneWay(o[1], l) },
		} {
			w.awaitProgress()
			leader := c.leader(streamQuorum, 0)
			others := c.others(leader)
			c.wakeWorkloads()
			cut(leader.node(), []string{others[0].node(), others[1].node()})
			w.runFor(rng, time.Second, 3*time.Second)
			w.awaitProgress() // a majority is still connected
			c.heal()
		}
		w.awaitProgress()
		w.finish()
	})
}

// After all brokers were cut off from each other, every publisher receives acknowledgements again.
func TestRecoversAfterFullPartition(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		rng := testkit.Rand(t)
		c := startSimulated(t, 3, rng)
		w := startWorkload(c, rng)
		for range 8 {
			w.awaitProgress()
			w.runFor(rng, 0, 200*time.Millisecond)
			i := rng.IntN(len(c.members))
			one, other, third := c.members[i], c.members[(i+1)%len(c.members)].node(), c.members[(i+2)%len(c.members)].node()
			c.isolate(one)
			w.runFor(rng, 0, time.Second)
			c.sim.Net.Cut(other, third)
			w.runFor(rng, 0, 4*time.Second)
			c.heal()
			begin := time.Now()
			w.awaitProgress()
			t.Logf("%v until everybody was acknowledged again", time.Since(begin).Round(time.Millisecond))
		}
		w.finish()
	})
}

// A slow follower does not delay acknowledgements, because the leader and the other follower are a majority.
func TestSlowFollower(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		rng := testkit.Rand(t)
		c := startSimulated(t, 3, rng)
		c.create(streamQuorum, "Quorum")
		c.untilBalanced() // otherwise the slow broker might become a leader
		leader := c.leader(streamQuorum, 0)
		p, err := c.dial(leader).NewPublisher(streamOf(streamQuorum), client.PublisherConfig{})
		if err != nil {
			t.Fatal(err)
		}
		p90 := func() time.Duration {
			var took []time.Duration
			for range 200 {
				begin := time.Now()
				pending, err := p.Publish(t.Context(), client.Message{Payload: []byte("x")})
				if err == nil {
					_, err = pending.Wait(t.Context())
				}
				if err != nil {
					t.Fatal(err)
				}
				took = append(took, time.Since(begin))
			}
			slices.Sort(took)
			return took[len(took)*90/100]
		}
		before := p90()
		slow := c.others(leader)[0].node()
		c.sim.Net.Delay(leader.node(), slow, time.Second, 0)
		c.sim.Net.Delay(slow, leader.node(), time.Second, 0)
		after := p90()
		t.Logf("p90 of a publish: %v, and %v with a follower that is a second away", before, after)
		testkit.TimeLimit(t, "a publish with a slow follower (p90)", after, 900*time.Millisecond)
	})
}

// A broker that returns from a long isolation changes no leader or term of the groups that other brokers lead.
func TestIsolatedBrokerReturns(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		rng := testkit.Rand(t)
		c := startSimulated(t, 3, rng)
		c.create(streamQuorum, "Quorum")
		for _, m := range c.members {
			c.untilBalanced()
			c.untilInSync()
			witness := c.others(m)[0]
			others := c.ledByOthers(witness, m, nil)
			c.isolate(m)
			time.Sleep(15 * time.Second)
			before := c.ledByOthers(witness, m, others) // elections among the other two were not caused by the isolated broker
			c.heal()
			c.untilInSync()
			if after := c.ledByOthers(witness, m, before); terms(before) != terms(after) {
				t.Errorf("the groups that %s did not lead were led %s, and are led %s since it is back", m.node(), terms(before), terms(after))
			}
		}
	})
}

// ledByOthers returns witness's view of the groups that m does not lead or, if before is set, of the groups in before.
func (c *cluster) ledByOthers(witness, m member, before *admin.ClusterStatus) *admin.ClusterStatus {
	c.t.Helper()
	s, err := c.statusAt(witness)
	if err != nil {
		c.t.Fatal(err)
	}
	s.Groups = slices.DeleteFunc(s.Groups, func(g admin.ClusterGroup) bool {
		if before == nil {
			return g.Leader == m.node()
		}
		return !slices.ContainsFunc(before.Groups, func(b admin.ClusterGroup) bool { return b.Group == g.Group })
	})
	return &s
}

// untilBalanced waits until leadership is balanced.
func (c *cluster) untilBalanced() {
	c.t.Helper()
	var last any
	c.until("leaders are where they belong", func() bool {
		s, err := c.status()
		if last = any(s); err != nil {
			last = err
			return false
		}
		for _, g := range s.Groups {
			if g.Leader == "" || g.Group > 0 && g.Leader != g.Target[0] {
				return false
			}
		}
		return len(s.Groups) > 1
	}, &last)
}

// Steps of the wall clocks of the leader and of a follower, in both directions, affect neither leases nor records.
func TestClockSteps(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		rng := testkit.Rand(t)
		c := startSimulated(t, 3, rng)
		c.create(streamQuorum, "Quorum")
		w := newWorkload(c)
		w.follow(streamQuorum, 0, c.members[0])
		w.publish(flow{stream: streamQuorum, via: c.members[1], how: client.PublisherConfig{Idempotent: true}, burst: 16}, rng)
		w.awaitProgress()
		for _, step := range []time.Duration{time.Hour, -2 * time.Hour, 24 * time.Hour, -24 * time.Hour} {
			simulated(c.leader(streamQuorum, 0)).StepClock(step)
			w.runFor(rng, 500*time.Millisecond, time.Second)
			simulated(c.others(c.leader(streamQuorum, 0))[0]).StepClock(-step)
			w.awaitProgress()
		}
		w.finish()
	})
}

// TestNetworkSeeds injects random network, disk and clock faults under load.
func TestNetworkSeeds(t *testing.T) {
	t.Parallel()
	simulateSeeds(t, func(t *testing.T, rng *rand.Rand) {
		c := startSimulated(t, 3, rng)
		w := startWorkload(c, rng)
		ops := newAdministrator(w, rng, "Quorum", "Durable")
		w.awaitProgress()
		for range 4 + rng.IntN(4) {
			ops.around(func() {
				what, heal := injectFault(c, rng)
				w.logf("%s", what)
				w.runFor(rng, 0, 4*time.Second)
				if rng.IntN(4) == 0 { // two concurrent faults
					what, also := injectFault(c, rng)
					w.logf("and %s", what)
					w.runFor(rng, 0, 2*time.Second)
					also()
				}
				heal()
				c.heal()
			})
			if rng.IntN(3) > 0 {
				w.awaitProgress()
			}
		}
		for _, m := range c.members {
			simulated(m).healDisk()
		}
		c.startAll()
		c.untilInSync()
		w.awaitProgress()
		ops.finish()
		w.finish()
	})
}

// injectFault starts a random fault. The caller ends it with heal, and with cluster.heal for the network.
func injectFault(c *cluster, rng *rand.Rand) (what string, heal func()) {
	c.t.Helper()
	i := rng.IntN(len(c.members))
	one, other := c.members[i], c.members[(i+1+rng.IntN(len(c.members)-1))%len(c.members)]
	nw, p, nothing := c.sim.Net, simulated(one), func() {}
	fill := []func(*simNode){(*simNode).fillDisk, (*simNode).failWrites}[rng.IntN(2)]
	c.wakeWorkloads()
	switch rng.IntN(12) {
	case 0:
		c.isolate(one)
		return "isolate " + one.node(), nothing
	case 1:
		leader := c.leader(streamQuorum, 0)
		c.isolate(leader)
		return "isolate the leader " + leader.node(), nothing
	case 2:
		nw.Cut(one.node(), other.node())
		return "cut " + one.node() + " and " + other.node(), nothing
	case 3:
		nw.CutOneWay(one.node(), other.node())
		return "cut " + one.node() + " to " + other.node(), nothing
	case 4:
		by := time.Duration(rng.Int64N(int64(time.Second)))
		nw.Delay(one.node(), other.node(), by, by/2)
		return "delay " + one.node() + " to " + other.node() + " by " + by.String(), nothing
	case 5:
		nw.Flaky(one.node(), other.node(), 50)
		return "lose connections of " + one.node() + " and " + other.node(), nothing
	case 6:
		c.sim.steppedClocks.Store(one.node(), true)
		p.StepClock(time.Duration(rng.Int64N(int64(2*time.Hour))) - time.Hour)
		return "step the clock of " + one.node(), nothing
	case 7:
		by := time.Duration(rng.Int64N(int64(100 * time.Millisecond)))
		p.Disk().SetSyncLatency(by)
		return "flushes of " + one.node() + " take " + by.String(), p.healDisk
	case 8:
		p.hangSyncs()
		return "flushes of " + one.node() + " hang", p.healDisk
	case 9:
		fill(p)
		return "the disk of " + one.node() + " is full", p.healDisk
	case 10:
		for _, m := range c.members {
			fill(simulated(m))
		}
		return "every disk is full", func() {
			for _, m := range c.members {
				simulated(m).healDisk()
			}
		}
	default:
		p.killMember()
		return "kill " + one.node(), one.startMember
	}
}
