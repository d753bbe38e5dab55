package broker_test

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
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

const (
	tinyMemory = 16 << 20 // admits 3.8 MiB of state, loads 11.5 MiB and unloads above 12.1 MiB
	lowMemory  = 24 << 20 // admits 5.7 MiB of state
	highMemory = 256 << 20
	// keysPerMiB is the number of values from memoryValue that use 1 MiB.
	keysPerMiB = 16
)

func withMemory(bytes int64) func(*broker.Config) {
	return func(c *broker.Config) { c.Limits.MemoryBytes = bytes }
}

func memoryValue(key int) string { return fmt.Sprintf("%8d", key) + strings.Repeat("v", 63<<10) }

func stateMemory(n *simcluster.Node) int64 { return n.Broker().Env().Memory.Used(memory.State) }

func cacheStatus(n *simcluster.Node, name string) backend.Status {
	spec := cacheSpec(name, "", 1)
	return n.Broker().Streams().Get(spec.CatalogName()).Status(0)
}

func isUnloaded(n *simcluster.Node, name string) bool {
	p := cacheStatus(n, name).Problem
	return p != nil && p.Kind == metrics.ProblemMemory
}

func putKeys(t *testing.T, c *client.Cache, from, to int) {
	t.Helper()
	for key := from; key < to; key++ {
		putKey(t, c, strconv.Itoa(key), memoryValue(key))
	}
}

func expectKeys(t *testing.T, c *client.Cache, n int) {
	t.Helper()
	found := 0
	testkit.Must(t, c.Scan(t.Context(), "", func(e client.CacheEntry) error {
		found++
		if key, err := strconv.Atoi(e.Key); err != nil || string(e.Value) != memoryValue(key) {
			return fmt.Errorf("key %s has the value %.20q", e.Key, e.Value)
		}
		return nil
	}))
	if found != n {
		t.Fatalf("the cache has %d keys, want %d", found, n)
	}
}

func expectReason(t *testing.T, err error, reason string, texts ...string) {
	t.Helper()
	e, ok := errors.AsType[*client.Error](err)
	if !ok || e.Reason != reason {
		t.Fatalf("got %v, want the reason %s", err, reason)
	}
	for _, text := range texts {
		if !strings.Contains(e.Message, text) {
			t.Errorf("the message lacks %q: %s", text, e.Message)
		}
	}
}

// fillCache writes keys until the named broker lacks memory, and returns their number.
func fillCache(t *testing.T, c *client.Cache, node string) int {
	t.Helper()
	for key := range 16 * keysPerMiB {
		if _, err := c.Put(t.Context(), strconv.Itoa(key), []byte(memoryValue(key)), 0); err != nil {
			expectReason(t, err, stream.ReasonMemoryFull, "broker "+node, "MiB in use", "delete keys")
			return key
		}
	}
	t.Fatal("no write was refused")
	return 0
}

func deleteCache(t *testing.T, n *simcluster.Node, name string) {
	t.Helper()
	testkit.Must(t, n.Admin().DeleteCache(t.Context(), named(name).CacheName(), admin.StreamCondition{}))
}

// snapshotCache takes a Raft snapshot of a cache's group on each node.
func snapshotCache(t *testing.T, name string, nodes ...*simcluster.Node) error {
	t.Helper()
	time.Sleep(time.Second) // followers apply the last entries
	spec := cacheSpec(name, "", 1)
	var errs []error
	for _, n := range nodes {
		g, _ := n.Broker().Cluster().Group(n.Broker().Cluster().State().Lookup(spec.CatalogName()).Places[0].Group)
		errs = append(errs, g.Snapshot(t.Context()))
	}
	return errors.Join(errs...)
}

// startOneGroup starts the members a, b and z with one data group, so that all Quorum shards share a Raft log.
func startOneGroup(t *testing.T, memoryOfZ int64) (c *simcluster.Cluster, a, b, z *simcluster.Node) {
	t.Helper()
	c = newCluster(t)
	start := func(name string, bytes int64) *simcluster.Node {
		return addMember(c, name, withMemory(bytes), func(cfg *broker.Config) {
			cfg.Cluster.Groups, cfg.Tuning.TrailingBytes = 1, 64<<10
		}).Start()
	}
	a, b, z = start("a", highMemory), start("b", highMemory), start("z", memoryOfZ)
	c.AwaitInSync()
	return c, a, b, z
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
		n := newCluster(t).AddStandalone("core", withMemory(lowMemory)).Start()
		createStream(t, n, cacheSpec("c", "Durable", 2))
		createStream(t, n, admin.StreamSpec{Name: named("s"), Durability: "Durable"})
		ctx, cl := t.Context(), n.Client()
		cache, group := cl.Cache("default", "c"), cl.Group(streamOf("s"), "g")
		commit := func(change client.StateChange) error {
			_, err := cl.Commit(ctx, streamOf("s"), client.Commit{Event: []byte("e"), Changes: []client.StateChange{change}})
			return err
		}
		value := []byte(memoryValue(0))
		_, _, err := group.Create(ctx, 0, client.Earliest())
		testkit.Must(t, errors.Join(err, commit(client.StateChange{Key: "old", Value: value})))
		_, err = cache.Put(ctx, "expires", value, time.Minute)
		testkit.Must(t, err)
		keys := fillCache(t, cache, "core")
		budget := n.Broker().Env().Memory
		if used := stateMemory(n); used > budget.StoredLimit() || used < budget.StoredLimit()/2 {
			t.Fatalf("%d bytes of state with a limit of %d", used, budget.StoredLimit())
		}

		budget.Charge(memory.State, 2<<20) // leaves no free byte in the reserve
		expectReason(t, commit(client.StateChange{Key: "new", Value: value}), stream.ReasonMemoryFull)
		_, _, err = cl.Group(streamOf("s"), "new").Create(ctx, 0, client.Earliest())
		expectReason(t, err, stream.ReasonMemoryFull)
		_, err = cache.Add(ctx, "counter", 1)
		expectReason(t, err, stream.ReasonMemoryFull)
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
		testkit.Must(t, n.Admin().DeleteStream(ctx, named("s")))
		testkit.Eventually(t, "the memory is released", func() bool { return stateMemory(n) == 0 })
	})
}

func TestStandaloneBrokerStartsWithMoreStateThanMemory(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		n := newCluster(t).AddStandalone("core", withMemory(highMemory)).Start()
		const keys = 7 * keysPerMiB
		for _, name := range []string{"x", "y"} {
			createStream(t, n, cacheSpec(name, "Durable", 1))
			putKeys(t, n.Client().Cache("default", name), 0, keys)
		}
		n.PowerOff()
		n.Config.Limits.MemoryBytes = tinyMemory
		n.Start()
		testkit.Eventually(t, "one cache is loaded", func() bool { return isUnloaded(n, "x") != isUnloaded(n, "y") })
		loaded, unloaded := "x", "y"
		if isUnloaded(n, "x") {
			loaded, unloaded = "y", "x"
		}
		expectKeys(t, n.Client().Cache("default", loaded), keys)
		_, _, err := n.Client().Cache("default", unloaded).Get(t.Context(), "0")
		expectReason(t, err, stream.ReasonStateNotLoaded, "broker core", "raise the broker's memory limit")
		status, err := n.Admin().Cache(t.Context(), named(unloaded).CacheName())
		if err != nil || !strings.Contains(status.Shards[0].Error, "does not fit in this broker's memory") {
			t.Errorf("status %+v: %v", status, err)
		}

		if got := metric(t, n, "felix_shard_problems{memory}"); got != 1 {
			t.Errorf("%v shards are counted as not loaded", got)
		}

		deleteCache(t, n, loaded)
		testkit.Eventually(t, "the other cache is loaded", func() bool { return !isUnloaded(n, unloaded) })
		expectKeys(t, n.Client().Cache("default", unloaded), keys)

		n.Stop()
		n.Config.Limits.MemoryBytes = highMemory
		n.Start()
		putKeys(t, n.Client().Cache("default", unloaded), keys, 2*keys)
		n.Stop()
		n.Config.Limits.MemoryBytes = tinyMemory
		if n.Start(); !isUnloaded(n, unloaded) {
			t.Fatal("the enlarged cache was loaded")
		}
		deleteCache(t, n, unloaded)
		createStream(t, n, cacheSpec(unloaded, "Durable", 1))
		expectKeys(t, n.Client().Cache("default", unloaded), 0)
	})
}

func TestLeaderRefusesStateThatFollowerCannotStore(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		_, a, _, z := startOneGroup(t, lowMemory)
		createStream(t, a, cacheSpec("c", "Quorum", 1))
		if cacheStatus(z, "c").Route.Local != nil {
			t.Fatal("z leads the group")
		}
		cache := a.Client().Cache("default", "c")
		keys := fillCache(t, cache, "z")
		awaitSameState(t, "c", a, z)
		if used, limit := stateMemory(z), z.Broker().Env().Memory.StoredLimit(); used > limit+limit/10 {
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
	for _, snapshotAt := range []int{0, 14 * keysPerMiB} {
		t.Run(fmt.Sprint("snapshot after ", snapshotAt, " keys"), func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				c, a, b, z := startOneGroup(t, highMemory)
				const keys = 14 * keysPerMiB
				for _, name := range []string{"small", "large"} {
					createStream(t, a, cacheSpec(name, "Quorum", 1))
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
					startConcurrently(t, a, b, z)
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
					expectReason(t, err, stream.ReasonStateNotLoaded)
				}
				restart(tinyMemory)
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
				restart(highMemory)
				expectKeys(t, a.Client().Cache("default", "large"), keys)

				restart(tinyMemory)
				checkUnloaded()
				end := cacheStatus(a, "large").Shard.Mark()
				deleteCache(t, a, "large")
				createStream(t, a, cacheSpec("large", "Quorum", 1))
				if version := putKey(t, a.Client().Cache("default", "large"), "k", "v"); version < max(end, keys) {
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
		c, a, b, z := startOneGroup(t, highMemory)
		const keys = 7 * keysPerMiB
		for _, name := range []string{"x", "y"} {
			createStream(t, a, cacheSpec(name, "Quorum", 1))
			putKeys(t, a.Client().Cache("default", name), 0, keys)
		}
		testkit.Must(t, snapshotCache(t, "x", z))
		z.Stop()
		z.Config.Limits.MemoryBytes = tinyMemory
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
		_, a, b, z := startOneGroup(t, tinyMemory)
		createStream(t, a, cacheSpec("c", "Quorum", 1))
		cache := a.Client().Cache("default", "c")
		const keys = 3 * keysPerMiB
		putKeys(t, cache, 0, keys)
		awaitSameState(t, "c", a, z)
		missWrites := func(upTo int) {
			z.Stop()
			time.Sleep(5 * time.Second)
			putKeys(t, cache, keys, upTo)
			testkit.Must(t, snapshotCache(t, "c", a, b))
			z.Start()
		}
		missWrites(9 * keysPerMiB) // the new state fits, but not together with the old state
		awaitSameState(t, "c", a, z)

		missWrites(13 * keysPerMiB)
		time.Sleep(30 * time.Second)
		if st := cacheStatus(z, "c"); st.Shard.Mark() >= cacheStatus(a, "c").Shard.Mark() || stateMemory(z) > 12<<20 {
			t.Fatalf("z is at offset %d with %d bytes of state", st.Shard.Mark(), stateMemory(z))
		}
		for key := keys; key < 13*keysPerMiB; key++ {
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
		c := newCluster(t)
		oneReplica := func(cfg *broker.Config) { cfg.Cluster.Groups, cfg.Cluster.Replicas = 1, 1 }
		a := addMember(c, "a", withMemory(highMemory), oneReplica).Start()
		c.AwaitInSync()
		createStream(t, a, cacheSpec("c", "Durable", 1))
		cache := a.Client().Cache("default", "c")
		putKeys(t, cache, 0, 8*keysPerMiB)
		z := addMember(c, "z", withMemory(lowMemory), oneReplica).Start()
		testkit.Must(t, a.Broker().Cluster().SetDraining(t.Context(), "a", true))
		time.Sleep(30 * time.Second)
		if stateMemory(z) != 0 || cacheStatus(a, "c").Route.Local == nil {
			t.Fatalf("z has %d bytes of state", stateMemory(z))
		}
		for key := keysPerMiB; key < 8*keysPerMiB; key++ {
			_, _, err := cache.Delete(t.Context(), strconv.Itoa(key))
			testkit.Must(t, err)
		}
		size := cacheStatus(a, "c").Shard.Tables().Memory()
		time.Sleep(time.Minute)
		testkit.Eventually(t, "the charge moves with the shard", func() bool {
			return cacheStatus(z, "c").Route.Local != nil && stateMemory(a) == 0 && stateMemory(z) == size
		})
		expectKeys(t, cache, keysPerMiB)
	})
}
