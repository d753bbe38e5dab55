package storage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func stateMemory(n *simcluster.Node) int64 { return parts.Of(n.Broker()).Env.Memory.Used(memory.State) }

func cacheStatus(n *simcluster.Node, name string) backend.Status {
	spec := brokertest.CacheSpec(name, "", 1)
	return parts.Of(n.Broker()).Streams.Get(spec.CatalogName()).Status(0)
}

func isUnloaded(n *simcluster.Node, name string) bool {
	p := cacheStatus(n, name).Problem
	return p != nil && p.Kind == metrics.ProblemMemory
}

func putKeys(t *testing.T, c *client.Cache, from, to int) {
	t.Helper()
	for key := from; key < to; key++ {
		brokertest.PutKey(t, c, strconv.Itoa(key), brokertest.MemoryValue(key))
	}
}

func expectKeys(t *testing.T, c *client.Cache, n int) {
	t.Helper()
	found := 0
	testkit.Must(t, c.Scan(t.Context(), "", func(e client.CacheEntry) error {
		found++
		if key, err := strconv.Atoi(e.Key); err != nil || string(e.Value) != brokertest.MemoryValue(key) {
			return fmt.Errorf("key %s has the value %.20q", e.Key, e.Value)
		}
		return nil
	}))
	if found != n {
		t.Fatalf("the cache has %d keys, want %d", found, n)
	}
}

func deleteCache(t *testing.T, n *simcluster.Node, name string) {
	t.Helper()
	testkit.Must(t, n.Admin().DeleteCache(t.Context(), brokertest.Named(name).CacheName(), admin.StreamCondition{}))
}

// snapshotCache takes a Raft snapshot of a cache's group on each node.
func snapshotCache(t *testing.T, name string, nodes ...*simcluster.Node) error {
	t.Helper()
	time.Sleep(time.Second) // followers apply the last entries
	spec := brokertest.CacheSpec(name, "", 1)
	var errs []error
	for _, n := range nodes {
		g, _ := parts.Of(n.Broker()).Cluster.Group(parts.Of(n.Broker()).Cluster.State().Lookup(spec.CatalogName()).Places[0].Group)
		errs = append(errs, g.Snapshot(t.Context()))
	}
	return errors.Join(errs...)
}

func awaitSameState(t *testing.T, name string, a, z *simcluster.Node) {
	t.Helper()
	testkit.Eventually(t, "the replicas of "+name+" are equal", func() bool {
		x, y := cacheStatus(a, name), cacheStatus(z, name)
		return x.Shard != nil && y.Shard != nil && y.Problem == nil && x.Shard.Tables().Sum() == y.Shard.Tables().Sum() && x.Shard.Mark() == y.Shard.Mark()
	})
}

func TestFullBrokerRefusesOnlyNewState(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		n := brokertest.NewCluster(t).AddStandalone("core", brokertest.WithMemory(brokertest.LowMemory)).Start()
		brokertest.CreateStream(t, n, brokertest.CacheSpec("c", "Durable", 2))
		brokertest.CreateStream(t, n, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Durable"})
		ctx, cl := t.Context(), n.Client()
		cache, group := cl.Cache("default", "c"), cl.Group(brokertest.StreamOf("s"), "g")
		commit := func(change client.StateChange) error {
			_, err := cl.Commit(ctx, brokertest.StreamOf("s"), client.Commit{Event: []byte("e"), Changes: []client.StateChange{change}})
			return err
		}
		value := []byte(brokertest.MemoryValue(0))
		_, _, err := group.Create(ctx, 0, client.Earliest())
		testkit.Must(t, errors.Join(err, commit(client.StateChange{Key: "old", Value: value})))
		_, err = cache.Put(ctx, "expires", value, time.Minute)
		testkit.Must(t, err)
		keys := brokertest.FillCache(t, cache, "core")
		budget := parts.Of(n.Broker()).Env.Memory
		if used := stateMemory(n); used > budget.StoredLimit() || used < budget.StoredLimit()/2 {
			t.Fatalf("%d bytes of state with a limit of %d", used, budget.StoredLimit())
		}

		budget.Charge(memory.State, 2<<20) // leaves no free byte in the reserve
		brokertest.ExpectReason(t, commit(client.StateChange{Key: "new", Value: value}), stream.ReasonMemoryFull)
		_, _, err = cl.Group(brokertest.StreamOf("s"), "new").Create(ctx, 0, client.Earliest())
		brokertest.ExpectReason(t, err, stream.ReasonMemoryFull)
		_, err = cache.Add(ctx, "counter", 1)
		brokertest.ExpectReason(t, err, stream.ReasonMemoryFull)
		putKeys(t, cache, 0, 4)
		testkit.Must(t, commit(client.StateChange{Key: "old", Value: value}))
		deliveries, err := group.Poll(ctx, 0, client.PollOptions{})
		if err != nil || len(deliveries) == 0 {
			t.Fatalf("%d deliveries: %v", len(deliveries), err)
		}
		testkit.Must(t, group.Ack(ctx, deliveries[0]))
		testkit.Must(t, commit(client.StateChange{Key: "old", Delete: true}))
		before := stateMemory(n)
		time.Sleep(time.Minute + 2*time.Second)
		if freed := before - stateMemory(n); freed < int64(len(value)) {
			t.Errorf("expiry freed %d bytes", freed)
		}

		n.Kill()
		n.Start()
		expectKeys(t, n.Client().Cache("default", "c"), keys)
		deleteCache(t, n, "c")
		testkit.Must(t, n.Admin().DeleteStream(ctx, brokertest.Named("s")))
		testkit.Eventually(t, "the memory is released", func() bool { return stateMemory(n) == 0 })
	})
}

func TestStandaloneBrokerStartsWithMoreStateThanMemory(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		n := brokertest.NewCluster(t).AddStandalone("core", brokertest.WithMemory(brokertest.HighMemory)).Start()
		const keys = 7 * brokertest.KeysPerMiB
		for _, name := range []string{"x", "y"} {
			brokertest.CreateStream(t, n, brokertest.CacheSpec(name, "Durable", 1))
			putKeys(t, n.Client().Cache("default", name), 0, keys)
		}
		n.PowerOff()
		n.Config.Limits.MemoryBytes = brokertest.TinyMemory
		n.Start()
		testkit.Eventually(t, "one cache is loaded", func() bool { return isUnloaded(n, "x") != isUnloaded(n, "y") })
		loaded, unloaded := "x", "y"
		if isUnloaded(n, "x") {
			loaded, unloaded = "y", "x"
		}
		expectKeys(t, n.Client().Cache("default", loaded), keys)
		_, _, err := n.Client().Cache("default", unloaded).Get(t.Context(), "0")
		brokertest.ExpectReason(t, err, stream.ReasonStateNotLoaded, "broker core", "raise the broker's memory limit")
		status, err := n.Admin().Cache(t.Context(), brokertest.Named(unloaded).CacheName())
		if err != nil || !strings.Contains(status.Shards[0].Error, "does not fit in this broker's memory") {
			t.Errorf("status %+v: %v", status, err)
		}

		if got := brokertest.Metric(t, n, "felix_shard_problems{memory}"); got != 1 {
			t.Errorf("%v shards are counted as not loaded", got)
		}

		deleteCache(t, n, loaded)
		testkit.Eventually(t, "the other cache is loaded", func() bool { return !isUnloaded(n, unloaded) })
		expectKeys(t, n.Client().Cache("default", unloaded), keys)

		n.Stop()
		n.Config.Limits.MemoryBytes = brokertest.HighMemory
		n.Start()
		putKeys(t, n.Client().Cache("default", unloaded), keys, 2*keys)
		n.Stop()
		n.Config.Limits.MemoryBytes = brokertest.TinyMemory
		if n.Start(); !isUnloaded(n, unloaded) {
			t.Fatal("the enlarged cache was loaded")
		}
		deleteCache(t, n, unloaded)
		brokertest.CreateStream(t, n, brokertest.CacheSpec(unloaded, "Durable", 1))
		expectKeys(t, n.Client().Cache("default", unloaded), 0)
	})
}

func TestLeaderRefusesStateThatFollowerCannotStore(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		_, a, _, z := brokertest.StartOneGroup(t, brokertest.LowMemory)
		brokertest.CreateStream(t, a, brokertest.CacheSpec("c", "Quorum", 1))
		if cacheStatus(z, "c").Route.Local != nil {
			t.Fatal("z leads the group")
		}
		cache := a.Client().Cache("default", "c")
		keys := brokertest.FillCache(t, cache, "z")
		awaitSameState(t, "c", a, z)
		if used, limit := stateMemory(z), parts.Of(z.Broker()).Env.Memory.StoredLimit(); used > limit+limit/10 {
			t.Errorf("the follower has %d bytes of state with a limit of %d", used, limit)
		}
		putKeys(t, cache, 0, 2)
		for key := keys - 8; key < keys; key++ {
			_, _, err := cache.Delete(t.Context(), strconv.Itoa(key))
			testkit.Must(t, err)
		}
		time.Sleep(time.Second)
		putKeys(t, cache, keys-8, keys-4)
		deleteCache(t, a, "c")
		testkit.Eventually(t, "the memory is released", func() bool { return stateMemory(a) == 0 && stateMemory(z) == 0 })
	})
}

func TestClusterStartsWithMoreStateThanMemory(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	// The state is in the Raft log or in the state files.
	for _, snapshotAt := range []int{0, 14 * brokertest.KeysPerMiB} {
		t.Run(fmt.Sprint("snapshot after ", snapshotAt, " keys"), func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				c, a, b, z := brokertest.StartOneGroup(t, brokertest.HighMemory)
				const keys = 14 * brokertest.KeysPerMiB
				for _, name := range []string{"small", "large"} {
					brokertest.CreateStream(t, a, brokertest.CacheSpec(name, "Quorum", 1))
				}
				putKeys(t, a.Client().Cache("default", "small"), 0, 2)
				putKeys(t, a.Client().Cache("default", "large"), 0, snapshotAt)
				testkit.Must(t, snapshotCache(t, "large", a, b, z))
				putKeys(t, a.Client().Cache("default", "large"), snapshotAt, keys)
				restart := func(bytes int64) {
					for _, n := range c.Nodes() {
						n.PowerOff()
						n.Config.Limits.MemoryBytes = bytes
					}
					brokertest.StartConcurrently(t, a, b, z)
					c.AwaitInSync()
				}
				checkUnloaded := func() {
					testkit.Eventually(t, "no replica has loaded the large cache", func() bool {
						return isUnloaded(a, "large") && isUnloaded(b, "large") && isUnloaded(z, "large")
					})
					putKeys(t, a.Client().Cache("default", "small"), 0, 3)
					expectKeys(t, a.Client().Cache("default", "small"), 3)
					ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
					defer cancel()
					_, _, err := a.Client().Cache("default", "large").Get(ctx, "0")
					brokertest.ExpectReason(t, err, stream.ReasonStateNotLoaded)
				}
				restart(brokertest.TinyMemory)
				checkUnloaded()
				testkit.Eventually(t, "the cluster status counts the unloaded shard", func() bool {
					status, err := a.Admin().ClusterStatus(t.Context())
					return err == nil && !slices.ContainsFunc(status.Brokers, func(b admin.ClusterBroker) bool {
						return b.Facts == nil || b.Facts.Shards == nil || b.Facts.Shards.Unloaded != 1 || b.Facts.Shards.Unreadable != 0 ||
							!strings.HasPrefix(b.Facts.Shards.Problem, "cache ")
					})
				})
				if err := snapshotCache(t, "large", a, b, z); (err == nil) != (snapshotAt == keys) {
					t.Errorf("a snapshot must succeed exactly if no entry is deferred: %v", err)
				}
				restart(brokertest.HighMemory)
				expectKeys(t, a.Client().Cache("default", "large"), keys)

				restart(brokertest.TinyMemory)
				checkUnloaded()
				end := cacheStatus(a, "large").Shard.Mark()
				deleteCache(t, a, "large")
				brokertest.CreateStream(t, a, brokertest.CacheSpec("large", "Quorum", 1))
				if version := brokertest.PutKey(t, a.Client().Cache("default", "large"), "k", "v"); version < max(end, keys) {
					t.Errorf("the new cache reuses version %d", version)
				}
				testkit.Must(t, snapshotCache(t, "small", a, b, z))
			})
		})
	}
}

func TestUnloadedFollowerAppliesDeferredEntriesOnceStateFits(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, a, b, z := brokertest.StartOneGroup(t, brokertest.HighMemory)
		const keys = 7 * brokertest.KeysPerMiB
		for _, name := range []string{"x", "y"} {
			brokertest.CreateStream(t, a, brokertest.CacheSpec(name, "Quorum", 1))
			putKeys(t, a.Client().Cache("default", name), 0, keys)
		}
		testkit.Must(t, snapshotCache(t, "x", z))
		z.Stop()
		z.Config.Limits.MemoryBytes = brokertest.TinyMemory
		z.Start()
		c.AwaitInSync()
		testkit.Eventually(t, "one cache is loaded", func() bool { return isUnloaded(z, "x") != isUnloaded(z, "y") })
		loaded, unloaded := "x", "y"
		if isUnloaded(z, "x") {
			loaded, unloaded = "y", "x"
		}
		b.Stop() // z is now needed for a majority
		cache := a.Client().Cache("default", unloaded)
		for key := keys - 10; key < keys; key++ {
			_, _, err := cache.Delete(t.Context(), strconv.Itoa(key))
			testkit.Must(t, err)
		}
		if snapshotCache(t, unloaded, z) == nil {
			t.Fatal("z took a snapshot that omits deferred entries")
		}
		deleteCache(t, a, loaded)
		awaitSameState(t, unloaded, a, z)
		testkit.Must(t, snapshotCache(t, unloaded, z))

		a.ReplaceVolume() // only z has the deletions
		b.Start()
		testkit.Eventually(t, "the cache is served", func() bool {
			return cacheStatus(b, unloaded).Route.Local != nil || cacheStatus(z, unloaded).Route.Local != nil
		})
		expectKeys(t, z.Client().Cache("default", unloaded), keys-10)
	})
}

func TestSnapshotInstallStaysWithinMemory(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		_, a, b, z := brokertest.StartOneGroup(t, brokertest.TinyMemory)
		brokertest.CreateStream(t, a, brokertest.CacheSpec("c", "Quorum", 1))
		cache := a.Client().Cache("default", "c")
		const keys = 3 * brokertest.KeysPerMiB
		putKeys(t, cache, 0, keys)
		awaitSameState(t, "c", a, z)
		missWrites := func(upTo int) {
			z.Stop()
			time.Sleep(5 * time.Second)
			putKeys(t, cache, keys, upTo)
			testkit.Must(t, snapshotCache(t, "c", a, b))
			z.Start()
		}
		missWrites(9 * brokertest.KeysPerMiB) // the new state fits, but not together with the old state
		awaitSameState(t, "c", a, z)

		missWrites(13 * brokertest.KeysPerMiB)
		time.Sleep(30 * time.Second)
		if st := cacheStatus(z, "c"); st.Shard.Mark() >= cacheStatus(a, "c").Shard.Mark() || stateMemory(z) > 12<<20 {
			t.Fatalf("z is at offset %d with %d bytes of state", st.Shard.Mark(), stateMemory(z))
		}
		for key := keys; key < 13*brokertest.KeysPerMiB; key++ {
			_, _, err := cache.Delete(t.Context(), strconv.Itoa(key))
			testkit.Must(t, err)
		}
		awaitSameState(t, "c", a, z)
	})
}

func TestStateMovesOnlyToBrokerWithMemory(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.NewCluster(t)
		oneReplica := func(cfg *broker.Config) { cfg.Cluster.Groups, cfg.Cluster.Replicas = 1, 1 }
		a := brokertest.AddMember(c, "a", brokertest.WithMemory(brokertest.HighMemory), oneReplica).Start()
		c.AwaitInSync()
		brokertest.CreateStream(t, a, brokertest.CacheSpec("c", "Durable", 1))
		cache := a.Client().Cache("default", "c")
		putKeys(t, cache, 0, 8*brokertest.KeysPerMiB)
		z := brokertest.AddMember(c, "z", brokertest.WithMemory(brokertest.LowMemory), oneReplica).Start()
		testkit.Must(t, parts.Of(a.Broker()).Cluster.SetDraining(t.Context(), "a", true))
		time.Sleep(30 * time.Second)
		if stateMemory(z) != 0 || cacheStatus(a, "c").Route.Local == nil {
			t.Fatalf("z has %d bytes of state", stateMemory(z))
		}
		for key := brokertest.KeysPerMiB; key < 8*brokertest.KeysPerMiB; key++ {
			_, _, err := cache.Delete(t.Context(), strconv.Itoa(key))
			testkit.Must(t, err)
		}
		size := cacheStatus(a, "c").Shard.Tables().Memory()
		time.Sleep(time.Minute)
		testkit.Eventually(t, "the charge moves with the shard", func() bool {
			return cacheStatus(z, "c").Route.Local != nil && stateMemory(a) == 0 && stateMemory(z) == size
		})
		expectKeys(t, cache, brokertest.KeysPerMiB)
	})
}
