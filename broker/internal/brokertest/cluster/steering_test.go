package cluster

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/cli/clusterops"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// leaderSettleTime is longer than the time after which the cluster returns a group to its preferred leader.
const leaderSettleTime = 25 * time.Second

func steeredShard(n *simcluster.Node, stream string, shard int) catalog.ShardPlace {
	return parts.Of(n.Broker()).Cluster.State().Lookup(brokertest.Named(stream).CatalogName()).Places[shard]
}

// otherNode returns the name of a member that is not the given one.
func otherNode(node string) string {
	if node == "b" {
		return "z"
	}
	return "b"
}

func powerCycle(t *testing.T, c *simcluster.Cluster) {
	t.Helper()
	for _, n := range c.Members() {
		n.PowerOff()
	}
	brokertest.StartConcurrently(t, c.Members()...)
	c.AwaitInSync()
}

func transferAndPin(ctx context.Context, c *admin.Client, group uint32, to string) (pinned bool, err error) {
	err = clusterops.TransferAndPin(group, to, &pinned)(ctx, c)
	return pinned, err
}

func awaitPinnedShard(t *testing.T, n *simcluster.Node, pin clusterops.Pin) {
	t.Helper()
	testkit.Eventually(t, "the shard has moved", func() bool {
		_, done, err := clusterops.MoveProgress(brokertest.SteeredStatus(t, n), pin)
		testkit.Must(t, err)
		return done
	})
}

func TestPinnedLeaderLastsUntilUnpinnedOrDrained(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.StartCluster(t)
		a, ctx := c.Node("a"), t.Context()
		group := func(id int) admin.ClusterGroup { return brokertest.SteeredStatus(t, a).Groups[id] }
		time.Sleep(leaderSettleTime)
		to := otherNode(group(1).Leader)
		for id := range uint32(brokertest.DataGroups + 1) { // one broker leads everything, which balancing would undo
			if pinned, err := transferAndPin(ctx, a.Admin(), id, to); err != nil || !pinned {
				t.Fatalf("group %d: pinned %v, %v", id, pinned, err)
			}
		}
		brokertest.WantSteeringError(t, a.Admin().PinLeader(ctx, 9, to, ""), admin.CodeNotFound, "no group 9")
		brokertest.WantSteeringError(t, a.Admin().PinLeader(ctx, 1, "nobody", ""), admin.CodeNotFound, "no broker nobody")
		leadsAll := func() bool {
			return !slices.ContainsFunc(brokertest.SteeredStatus(t, a).Groups, func(g admin.ClusterGroup) bool { return g.Leader != to || g.Pin != to })
		}
		if time.Sleep(leaderSettleTime); !leadsAll() {
			t.Fatalf("the pins did not last: %+v", brokertest.SteeredStatus(t, a).Groups)
		}
		powerCycle(t, c)
		testkit.Eventually(t, "the pinned leader leads again", leadsAll)

		testkit.Must(t, a.Admin().UnpinLeader(ctx, 1, ""))
		testkit.Eventually(t, "the unpinned group is rebalanced", func() bool { return group(1).Leader != to && group(1).Pin == "" })
		testkit.Must(t, a.Admin().DrainBroker(ctx, to, ""))
		brokertest.WantSteeringError(t, a.Admin().PinLeader(ctx, 1, to, ""), admin.CodeRefused, "being drained")
		testkit.Eventually(t, "the drain removes the pins", func() bool {
			return brokertest.Holdings(t, a, to) == "" && len(clusterops.Pins(brokertest.SteeredStatus(t, a))) == 0
		})
	})
}

func TestMovedShardsStayPinned(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.StartCluster(t)
		a, ctx := c.Node("a"), t.Context()
		for _, durability := range []string{"Durable", "Memory", "Quorum"} {
			brokertest.CreateStream(t, a, admin.StreamSpec{Name: brokertest.Named(durability), Durability: durability})
		}
		brokertest.PublishNumbers(t, a.Client(), "Durable", 0, 20)
		durable := clusterops.Pin{Stream: brokertest.Named("Durable"), Node: otherNode(steeredShard(a, "Durable", 0).Owner)}
		memory := clusterops.Pin{Stream: brokertest.Named("Memory"), Node: otherNode(steeredShard(a, "Memory", 0).Owner)}
		move := func(p clusterops.Pin, drop bool) error {
			return a.Admin().PinShard(ctx, p.Stream, p.Shard, admin.PinRequest{To: p.Node, DropRecords: drop})
		}
		brokertest.WantSteeringError(t, move(memory, false), admin.CodeRefused, "discards its records")
		brokertest.WantSteeringError(t, move(clusterops.Pin{Stream: brokertest.Named("Quorum"), Node: "b"}, false), admin.CodeInvalidRequest, "belongs to group")
		brokertest.WantSteeringError(t, move(clusterops.Pin{Stream: brokertest.Named("Durable"), Shard: 1, Node: "b"}, false), admin.CodeNotFound, "no shard 1")
		brokertest.WantSteeringError(t, move(clusterops.Pin{Stream: brokertest.Named("missing"), Node: "b"}, false), admin.CodeNotFound, "missing")
		brokertest.WantSteeringError(t, move(clusterops.Pin{Stream: brokertest.Named("Durable"), Node: "nobody"}, false), admin.CodeNotFound, "no broker")

		testkit.Must(t, errors.Join(move(memory, true), move(durable, false), move(durable, false)))
		powerCycle(t, c)
		awaitPinnedShard(t, a, durable)
		awaitPinnedShard(t, a, memory)
		for _, p := range []clusterops.Pin{durable, memory} {
			if got := steeredShard(a, p.Stream.Stream, 0); got.Owner != p.Node || !got.Pinned {
				t.Errorf("%s: %+v", p, got)
			}
		}
		brokertest.ReadNumbers(t, a.Client(), "Durable", client.Earliest(), 0, 20)
		st := brokertest.SteeredStatus(t, a)
		owner := &st.Brokers[slices.IndexFunc(st.Brokers, func(b admin.ClusterBroker) bool { return b.Node == memory.Node })]
		if warning := clusterops.DrainWarning(owner); !strings.Contains(warning, "1 Memory shard of "+memory.Stream.String()) {
			t.Errorf("the warning of a drain is %q", warning)
		}
		for factor, want := range map[int]bool{len(st.Brokers) - 1: false, len(st.Brokers): true} {
			st.Replicas, owner.Replicas = factor, 1
			if warning := clusterops.ReplicationWarning(st, owner.Node); (warning != "") != want {
				t.Errorf("with %d replicas, the warning is %q", factor, warning)
			}
		}

		testkit.Must(t, errors.Join(memory.Remove()(ctx, a.Admin()), a.Admin().DeleteStream(ctx, durable.Stream)))
		if pins := clusterops.Pins(brokertest.SteeredStatus(t, a)); len(pins) > 0 {
			t.Errorf("pins remain: %v", pins)
		}
	})
}

func TestMovesThatDoNotFitAreReported(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, ctx := brokertest.NewCluster(t), t.Context()
		a := brokertest.AddMember(c, "a").Start()
		brokertest.CreateStream(t, a, admin.StreamSpec{Name: brokertest.Named("s")})
		_, err := a.Client().Publish(brokertest.Bounded(t), brokertest.StreamOf("s"), client.Message{Payload: make([]byte, 2<<20)})
		testkit.Must(t, err)
		b := brokertest.AddMember(c, "b").Start()
		c.AwaitInSync()
		b.Disk().SetFree(1 << 20)
		brokertest.WantSteeringError(t, a.Admin().PinShard(ctx, brokertest.Named("s"), 0, admin.PinRequest{To: "b"}), admin.CodeRefused, "does not fit")
		testkit.Must(t, a.Admin().DrainBroker(ctx, "a", ""))
		testkit.Eventually(t, "the status explains the blocked drain", func() bool {
			return strings.Contains(strings.Join(brokertest.SteeredStatus(t, b).Brokers[0].DrainBlocked, ""), "shard 0 of "+brokertest.Named("s").String()+" is blocked")
		})
		b.Disk().SetFree(1 << 30)
		testkit.Eventually(t, "the drain completes", func() bool { return brokertest.Holdings(t, b, "a") == "" })
	})
}

func TestRequestedRebalanceSurvivesRestartsAndCanBeCancelled(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, ctx := brokertest.StartCluster(t), t.Context()
		a := c.Node("a")
		testkit.Must(t, a.Admin().SetCluster(ctx, admin.ClusterChange{AutoRebalance: new(false)}, ""))
		added := brokertest.AddMember(c, "zz").Start()
		plan := func(dryRun bool) *admin.Rebalance {
			r, err := added.Admin().Rebalance(ctx, dryRun)
			testkit.Must(t, err)
			return &r
		}
		time.Sleep(leaderSettleTime)
		if r := plan(true); r.Automatic || r.Request != nil || len(r.Moves) == 0 || r.Moves[0].To != "zz" || brokertest.Holdings(t, a, "zz") != "" {
			t.Fatalf("with automatic rebalancing off, zz has %q and the dry run is %+v", brokertest.Holdings(t, a, "zz"), r)
		}

		added.Stop() // a rebalance cannot end while a broker is down
		testkit.Must(t, a.Admin().StartRebalance(ctx, ""))
		testkit.Must(t, a.Admin().CancelRebalance(ctx, ""))
		if r := brokertest.SteeredStatus(t, a).Rebalancing.Request; r.Active || !r.Cancelled {
			t.Fatalf("after the cancellation: %+v", r)
		}
		testkit.Must(t, a.Admin().StartRebalance(ctx, ""))
		powerCycle(t, c)
		testkit.Eventually(t, "the rebalance ends", func() bool { return !plan(false).Request.Active })
		if r := plan(false); clusterops.Outcome(r) != nil || r.Automatic || r.Request.ID != 2 || brokertest.Holdings(t, a, "zz") == "" {
			t.Fatalf("zz has %q after %+v", brokertest.Holdings(t, a, "zz"), r)
		}
	})
}

// Groups are added just before a failure. Each must start exactly once, and store records.
func TestAddedGroupsSurviveFailures(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for name, fail := range map[string]func(*testing.T, *simcluster.Cluster){
		"power loss": powerCycle,
		"volume lost": func(_ *testing.T, c *simcluster.Cluster) {
			c.Node("b").ReplaceVolume()
			c.Node("b").Start()
		},
		"leader killed": func(t *testing.T, c *simcluster.Cluster) {
			leader := c.Node(parts.Of(c.Node("a").Broker()).Cluster.LastStatus().Leader)
			leader.Kill()
			time.Sleep(5 * time.Second)
			leader.Start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				const total = brokertest.DataGroups + 3
				c, ctx := brokertest.StartCluster(t), t.Context()
				a := c.Node("a")
				add := func(n uint32) error { return a.Admin().SetCluster(ctx, admin.ClusterChange{Groups: n}, "") }
				brokertest.CreateStream(t, a, admin.StreamSpec{Name: brokertest.Named("old"), Durability: "Quorum", Shards: brokertest.DataGroups})
				brokertest.WantSteeringError(t, add(1), admin.CodeInvalidRequest, "cannot be removed")
				brokertest.WantSteeringError(t, add(257), admin.CodeInvalidRequest, "at most 256")
				for _, n := range c.Members() {
					n.Disk().SetSyncLatency(5 * time.Millisecond)
				}
				testkit.Must(t, add(total))
				time.Sleep(time.Duration(testkit.Seed(t)%200) * time.Millisecond)
				fail(t, c)
				testkit.Eventually(t, "the groups are replicated", func() bool {
					_, done := clusterops.GroupsProgress(brokertest.SteeredStatus(t, a), total)
					return done
				})
				testkit.Must(t, add(total))
				used := map[uint32]bool{}
				for _, stream := range []string{"x", "y", "z"} {
					brokertest.CreateStream(t, a, admin.StreamSpec{Name: brokertest.Named(stream), Durability: "Quorum"})
					brokertest.PublishNumbers(t, a.Client(), stream, 0, 3)
					if group := steeredShard(a, stream, 0).Group; group > brokertest.DataGroups {
						used[group] = true
					}
				}
				if len(used) != total-brokertest.DataGroups {
					t.Errorf("three new shards use the added groups %v", used)
				}
			})
		})
	}
}

func TestSteeringWaitsForFinalization(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, ctx := brokertest.NewCluster(t), t.Context()
		a := brokertest.AddMember(c, "a")
		brokertest.CreateBaselineStream(t, a, "s")
		a.Start()
		brokertest.AddMember(c, "b").Start()
		c.AwaitInSync()
		q := a.Admin()
		changes := func() []error {
			return []error{
				q.PinShard(ctx, brokertest.Named("s"), 0, admin.PinRequest{}), q.PinLeader(ctx, 1, "", ""), q.StartRebalance(ctx, ""), q.CancelRebalance(ctx, ""),
				q.SetCluster(ctx, admin.ClusterChange{AutoRebalance: new(false)}, ""), q.SetCluster(ctx, admin.ClusterChange{Groups: 3}, ""),
			}
		}
		for _, err := range changes() {
			brokertest.WantNotFinalized(t, err)
		}
		_, err := q.Rebalance(ctx, true)
		testkit.Must(t, err)
		if pinned, err := transferAndPin(ctx, q, 1, "b"); pinned || err != nil {
			t.Fatalf("a transfer before finalization: pinned %v, %v", pinned, err)
		}
		testkit.Eventually(t, "b leads", func() bool { return brokertest.SteeredStatus(t, a).Groups[1].Leader == "b" })
		_, err = q.Finalize(ctx, "")
		testkit.Must(t, errors.Join(append(changes(), err)...))
	})
}
