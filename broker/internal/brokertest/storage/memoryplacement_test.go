package storage

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func currentPlan(t *testing.T, n *simcluster.Node) admin.Rebalance {
	t.Helper()
	plan, err := n.Admin().Rebalance(t.Context(), false)
	testkit.Must(t, err)
	return plan
}

func oneReplicaOf(groups int) func(*broker.Config) {
	return func(cfg *broker.Config) { cfg.Cluster.Groups, cfg.Cluster.Replicas = groups, 1 }
}

// Small entries use several times their stored size.
func TestGroupsDoNotMoveToBrokerWithTooLittleMemory(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.NewCluster(t)
		a := brokertest.AddMember(c, "a", brokertest.WithMemory(brokertest.HighMemory), oneReplicaOf(2)).Start()
		c.AwaitInSync()
		brokertest.CreateStream(t, a, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Quorum"})
		brokertest.CreateStream(t, a, admin.StreamSpec{Name: brokertest.Named("t"), Durability: "Quorum"})
		commit := func(stream string, from, to int) {
			for ; from < to; from += 100 {
				var changes []client.StateChange
				for key := from; key < from+100; key++ {
					changes = append(changes, client.StateChange{Key: strconv.Itoa(key), Value: []byte("v")})
				}
				_, err := a.Client().Commit(t.Context(), brokertest.StreamOf(stream), client.Commit{Event: []byte("e"), Changes: changes})
				testkit.Must(t, err)
			}
		}
		const keys = 30_000
		commit("s", 0, keys)
		commit("t", 0, keys)
		z := brokertest.AddMember(c, "z", brokertest.WithMemory(brokertest.TinyMemory), oneReplicaOf(2)).Start()
		time.Sleep(time.Minute)
		if stateMemory(z) != 0 {
			t.Fatalf("z has %d bytes of state", stateMemory(z))
		}
		commit("s", keys, keys+100)
		commit("t", keys, keys+100)
		if plan := currentPlan(t, a); !slices.ContainsFunc(plan.Limits, func(l admin.RebalanceLimit) bool {
			return l.Kind == admin.LimitSpace && l.Broker == "z" && strings.Contains(l.Message, "memory")
		}) {
			t.Errorf("the plan is %+v", plan)
		}
	})
}

func TestUnloadedShardBlocksItsDrainUntilItFits(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		const keys = 13 * brokertest.KeysPerMiB
		c, ctx := brokertest.NewCluster(t), t.Context()
		a := brokertest.AddMember(c, "a", brokertest.WithMemory(brokertest.HighMemory), oneReplicaOf(1)).Start()
		c.AwaitInSync()
		spec := brokertest.CacheSpec("c", "Durable", 1)
		brokertest.CreateStream(t, a, spec)
		putKeys(t, a.Client().Cache("default", "c"), 0, keys)
		restart := func(bytes int64) {
			a.Stop()
			a.Config.Limits.MemoryBytes = bytes
			a.Start()
		}
		restart(brokertest.TinyMemory)
		z := brokertest.AddMember(c, "z", brokertest.WithMemory(brokertest.HighMemory), oneReplicaOf(1)).Start()
		c.AwaitInSync()
		const cause = "does not fit in the memory of broker a"
		brokertest.WantSteeringError(t, z.Admin().PinShard(ctx, spec.Name, 0, admin.PinRequest{To: "z"}), admin.CodeRefused, cause)
		testkit.Must(t, z.Admin().DrainBroker(ctx, "a", ""))
		time.Sleep(30 * time.Second)
		moves := currentPlan(t, z).Moves
		if len(moves) != 1 || moves[0].State != admin.MoveBlocked || !strings.Contains(moves[0].Problem, cause) || moves[0].Bytes < 12<<20 {
			t.Errorf("the moves are %+v", moves)
		}
		if blocked := brokertest.SteeredStatus(t, z).Brokers[0].DrainBlocked; len(blocked) != 1 || !strings.Contains(blocked[0], "shard 0 of cache ") || !strings.Contains(blocked[0], cause) {
			t.Errorf("the drain is blocked by %q", blocked)
		}
		restart(brokertest.HighMemory)
		testkit.Eventually(t, "the shard has moved", func() bool { return cacheStatus(z, "c").Route.Local != nil })
		expectKeys(t, z.Client().Cache("default", "c"), keys)
	})
}

func TestLeaderMoveToKilledBrokerIsBlocked(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.StartCluster(t)
		a := c.Node("a")
		testkit.Must(t, a.Admin().PinLeader(t.Context(), 1, "z", ""))
		c.Node("z").Kill()
		time.Sleep(3 * time.Second)
		moves := slices.DeleteFunc(currentPlan(t, a).Moves, func(m admin.RebalanceMove) bool { return m.Group != 1 })
		if len(moves) != 1 || moves[0].State != admin.MoveBlocked || moves[0].Problem != "broker z is down" {
			t.Errorf("the moves are %+v", moves)
		}
	})
}

func TestNewShardsNeedMemoryOnEveryBrokerThatOpensThem(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		_, a, _, z := brokertest.StartOneGroup(t, brokertest.TinyMemory)
		spec := admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Quorum", Shards: 256}
		_, _, err := a.Admin().CreateStream(t.Context(), spec, "")
		if err == nil || !strings.Contains(err.Error(), "broker z has memory for") {
			t.Fatalf("got %v", err)
		}
		parts.Of(z.Broker()).Env.Memory.Charge(memory.Shards, brokertest.TinyMemory/4)
		time.Sleep(10 * time.Second)
		spec.Durability, spec.Shards = "Durable", 2
		brokertest.CreateStream(t, z, spec) // the full broker receives the request, but no shard
	})
}

func TestRebalanceRelievesBrokerWithFullMemory(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, ctx := brokertest.NewCluster(t), t.Context()
		a := brokertest.AddMember(c, "a", brokertest.WithMemory(brokertest.LowMemory), oneReplicaOf(1)).Start()
		c.AwaitInSync()
		testkit.Must(t, a.Admin().SetCluster(ctx, admin.ClusterChange{AutoRebalance: new(false)}, ""))
		brokertest.CreateStream(t, a, brokertest.CacheSpec("c", "Durable", 4))
		cache := a.Client().Cache("default", "c")
		keys := brokertest.FillCache(t, cache, "a")
		z := brokertest.AddMember(c, "z", brokertest.WithMemory(brokertest.LowMemory), oneReplicaOf(1)).Start()
		time.Sleep(time.Minute)
		isFull := func(l admin.RebalanceLimit) bool { return l.Kind == admin.LimitMemoryFull && l.Broker == "a" }
		if plan := currentPlan(t, z); !slices.ContainsFunc(plan.Limits, isFull) || !brokertest.SteeredStatus(t, z).Brokers[0].Usage.MemoryFull {
			t.Errorf("the full broker is not reported: %+v", plan)
		}
		plan, err := z.Admin().Rebalance(ctx, true)
		if err != nil || len(plan.Moves) != 1 || plan.Moves[0].Reason != "memory" || plan.Moves[0].From != "a" {
			t.Fatalf("the dry run is %+v: %v", plan, err)
		}
		var want int64
		for s := range parts.Of(a.Broker()).Streams.All() {
			for i := range s.Entry.Places {
				want += s.Status(i).Shard.Info().LogBytes + s.Status(i).Shard.Tables().Size()
			}
		}
		if got := brokertest.SteeredStatus(t, z).Brokers[0].Usage.StoredBytes; got < want {
			t.Errorf("the broker reports %d stored bytes, but its logs and state have %d", got, want)
		}
		testkit.Must(t, z.Admin().StartRebalance(ctx, ""))
		time.Sleep(time.Minute)
		if plan := currentPlan(t, z); plan.Request.Active || slices.ContainsFunc(plan.Limits, isFull) || brokertest.SteeredStatus(t, z).Brokers[1].Shards != 1 {
			t.Errorf("after the rebalance: %+v", plan)
		}
		putKeys(t, cache, keys, keys+4)
		expectKeys(t, cache, keys+4)
	})
}
