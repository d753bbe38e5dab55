package sim

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func spreadAbove(n int) func(*broker.Config) {
	return func(c *broker.Config) { c.Tuning.SpreadThreshold = n }
}

// usePreferredLeader waits for the leadership transfer that would otherwise interrupt the leader's subscribers.
func (z *zoned) usePreferredLeader() {
	z.within(time.Minute, "the preferred leader leads", func(context.Context) error {
		g := z.groupStatus()[1]
		if g.Leader != g.Target[0] {
			return fmt.Errorf("got %s, want %s", g.Leader, g.Target[0])
		}
		z.leader, z.follower, z.other = z.c.Node(g.Target[0]), z.c.Node(g.Target[1]), z.c.Node(g.Target[2])
		return nil
	})
	z.settle()
	z.load.client = z.other.Client()
}

// readWithoutZone adds subscribers on the host "crowd", whose client is configured with only the leader's address.
func (z *zoned) readWithoutZone(n int) (readers []*zoneReader) {
	c := z.leader.Client(func(c *client.Config) { c.Zone, c.Network = "", z.c.Net.Host("crowd") })
	for range n {
		readers = append(readers, z.read(c))
	}
	return readers
}

func (z *zoned) checkUninterrupted(readers []*zoneReader) {
	z.t.Helper()
	z.publish(3, 0)
	for i, r := range readers {
		if z.awaitRecords(r, 5*time.Second); r.interruptions.Load() != 0 {
			z.t.Errorf("OnLost calls of subscriber %d: got %d, want 0", i, r.interruptions.Load())
		}
	}
}

func TestSubscribersAreSpreadOverReplicas(t *testing.T) {
	testkit.Long(t)
	simulateZones(t, func(z *zoned) {
		z.usePreferredLeader()
		readers := z.readWithoutZone(3)
		z.awaitServed(z.leader, 3)
		readers = append(readers, z.readWithoutZone(9)...)
		for _, n := range z.brokers {
			z.awaitServed(n, 4)
			st, err := n.Admin().Stream(z.t.Context(), adminName("s"))
			testkit.Must(z.t, err)
			if got := st.Shards[0].Subscriptions; got != len(readers) {
				z.t.Errorf("subscriptions in the description by %s: got %d, want %d", n.Name, got, len(readers))
			}
		}
		if got := z.metric(z.follower, "felix_follower_subscriptions"); got != "4" {
			z.t.Errorf("felix_follower_subscriptions: got %s, want 4", got)
		}
		z.within(time.Minute, "the rebalancer reports that no replica can be relieved", func(ctx context.Context) error {
			z.publish(1, 16<<10)
			time.Sleep(500 * time.Millisecond)
			plan, err := z.leader.Admin().Rebalance(ctx, false)
			hot := 0
			for _, l := range plan.Limits {
				if l.Kind == admin.LimitHotShard {
					hot++
				}
			}
			if err == nil && hot != len(z.brokers) {
				return fmt.Errorf("got limits %+v, want hot_shard for every broker", plan.Limits)
			}
			return err
		})
		z.follower.Disk().SetSyncLatency(6 * time.Second)
		z.checkUninterrupted(readers)
		z.follower.Disk().Heal()
		z.settle()
	}, spreadAbove(3))
}

func TestSubscribersThatCannotSwitchStayOnTheLeader(t *testing.T) {
	simulateZones(t, func(z *zoned) {
		z.usePreferredLeader()
		for range 2 {
			_, err := z.clientNear(z.follower).Subscribe(z.t.Context(), clientName("s"), client.SubscribeConfig{NoReconnect: true})
			testkit.Must(z.t, err)
		}
		z.c.Net.Cut("crowd", z.follower.Name)
		z.c.Net.Cut("crowd", z.other.Name)
		readers := z.readWithoutZone(1)
		z.awaitServed(z.leader, 3)

		z.c.Net.HealAll() // the dial completes late, as in a burst
		z.awaitServed(z.leader, 2)
		z.checkUninterrupted(readers)
	}, spreadAbove(1))
}

func (z *zoned) served() (counts []int) {
	for _, n := range []*simcluster.Node{z.leader, z.follower, z.other} {
		list, err := n.Admin().Subscriptions(z.t.Context(), admin.SubscriptionQuery{})
		testkit.Must(z.t, err)
		counts = append(counts, list.Total)
	}
	return counts
}

func (z *zoned) movedSubscriptions() string {
	const series = `felix_subscriptions_ended_total{reason="moved"}`
	return fmt.Sprint(z.metric(z.leader, series), " ", z.metric(z.follower, series), " ", z.metric(z.other, series))
}

// publishFor publishes a record every second.
func (z *zoned) publishFor(seconds int) {
	for range seconds {
		z.publish(1, 0)
		time.Sleep(time.Second)
	}
}

func TestCrowdSpreadsAgainAfterARestart(t *testing.T) {
	testkit.Long(t)
	for name, fail := range map[string]func(*zoned) (start func()){
		"stopped follower": func(z *zoned) func() { return stop(z.run, z.follower) },
		"killed follower":  func(z *zoned) func() { z.follower.Kill(); return z.follower.Launch },
		"stopped leader":   func(z *zoned) func() { return stop(z.run, z.leader) },
	} {
		t.Run(name, func(t *testing.T) {
			simulateZones(t, func(z *zoned) {
				z.usePreferredLeader()
				readers := z.readWithoutZone(18)
				z.awaitServed(z.follower, 6)
				start := fail(z)
				z.publishFor(10)
				start()
				z.settle()
				z.usePreferredLeader()
				z.publishFor(15)
				if got := z.served(); slices.Max(got)-slices.Min(got) > 3 {
					z.t.Errorf("subscriptions by broker: got %v, want about 6 each", got)
				}
				before := z.movedSubscriptions()
				z.publishFor(10)
				if got := z.movedSubscriptions(); got != before {
					z.t.Errorf("moved subscriptions by broker once they are level: got %s, want %s", got, before)
				}
				for _, r := range readers {
					z.awaitRecords(r, time.Second)
				}
			}, spreadAbove(3))
		})
	}
}

func TestSubscribersThatReachOnlyTheLeaderMoveAtMostOnce(t *testing.T) {
	simulateZones(t, func(z *zoned) {
		z.usePreferredLeader()
		z.c.Net.Cut("crowd", z.follower.Name)
		z.c.Net.Cut("crowd", z.other.Name)
		readers := z.readWithoutZone(12)
		z.publishFor(40)
		for i, r := range readers {
			if z.awaitRecords(r, time.Second); r.interruptions.Load() > 1 {
				z.t.Errorf("OnLost calls of subscriber %d: got %d, want at most 1", i, r.interruptions.Load())
			}
		}
		z.awaitServed(z.leader, len(readers))
	}, spreadAbove(3))
}
