package storage

import (
	"context"
	"errors"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/base/statemem"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

const smallWALBytes = 1 << 20

// startWithUnloadedFollower starts a, b and z with two groups, the Quorum stream "quorum" with a shard in each, and the
// Durable stream "durable" on z. It fills a cache of each size, and restarts z with too little memory for all of them.
// With compact, a and b retain so few entries that z needs a snapshot once it has fallen behind.
func startWithUnloadedFollower(t *testing.T, compact bool, cacheMiB map[string]int) (a, b, z *simcluster.Node) {
	t.Helper()
	c := brokertest.NewCluster(t)
	smallWAL := func(cfg *broker.Config) {
		cfg.Cluster.Groups, cfg.Tuning.TrailingBytes, cfg.Tuning.WALFileBytes, cfg.Tuning.WALMaxBytes = 2, 64<<10, smallWALBytes/4, smallWALBytes
	}
	peerWAL := func(cfg *broker.Config) { cfg.Cluster.Groups = 2 }
	if compact {
		peerWAL = smallWAL
	}
	z = brokertest.AddMember(c, "z", brokertest.WithMemory(brokertest.HighMemory), smallWAL).Start()
	brokertest.CreateStream(t, z, admin.StreamSpec{Name: brokertest.Named("durable"), Durability: "Durable"})
	a = brokertest.AddMember(c, "a", brokertest.WithMemory(brokertest.HighMemory), peerWAL).Start()
	b = brokertest.AddMember(c, "b", brokertest.WithMemory(brokertest.HighMemory), peerWAL).Start()
	c.AwaitInSync()
	brokertest.CreateStream(t, a, admin.StreamSpec{Name: brokertest.Named("quorum"), Durability: "Quorum", Shards: 2})
	for _, name := range []string{"x", "y"}[:len(cacheMiB)] {
		brokertest.CreateStream(t, a, brokertest.CacheSpec(name, "Quorum", 1))
		putKeys(t, a.Client().Cache("default", name), 0, cacheMiB[name]*brokertest.KeysPerMiB)
		testkit.Must(t, snapshotCache(t, name, z))
	}
	z.Stop()
	z.Config.Limits.MemoryBytes = brokertest.TinyMemory
	z.Start()
	c.AwaitInSync()
	return a, b, z
}

// overwriteSlowly overwrites a key once a second until a write fails or 4 MiB are written.
func overwriteSlowly(t *testing.T, cache *client.Cache) (err error) {
	t.Helper()
	for i := 0; err == nil && i < 4*brokertest.KeysPerMiB; i++ {
		time.Sleep(time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		_, err = cache.Put(ctx, "0", []byte(brokertest.MemoryValue(0)), 0)
		cancel()
	}
	return err
}

func expectWALBlocked(t *testing.T, z *simcluster.Node) {
	t.Helper()
	if size := parts.Of(z.Broker()).WAL.Stats().Bytes; size < 2*smallWALBytes || size > 3*smallWALBytes {
		t.Errorf("the write-ahead log has %d bytes", size)
	}
	if _, ok := errors.AsType[*statemem.WALError](brokertest.PublishOnce(z.Broker(), "durable")); !ok {
		t.Error("a Durable publish on z was not rejected")
	}
}

func publishToEveryGroup(t *testing.T, n *simcluster.Node) {
	t.Helper()
	for _, key := range "abcdefgh" {
		_, err := n.Client().Publish(t.Context(), brokertest.StreamOf("quorum"), client.Message{Key: []byte{byte(key)}, Payload: []byte("x")})
		testkit.Must(t, err)
	}
}

func awaitUnblocked(t *testing.T, z *simcluster.Node) {
	t.Helper()
	testkit.Eventually(t, "publishes resume and the log shrinks", func() bool {
		return parts.Of(z.Broker()).WAL.Stats().Bytes <= smallWALBytes && brokertest.PublishOnce(z.Broker(), "durable") == nil
	})
	publishToEveryGroup(t, z)
}

func TestFollowerWithBlockedLogDoesNotStopItsGroups(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for name, majorityLost := range map[string]bool{"majority": false, "majority lost later": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				a, b, z := startWithUnloadedFollower(t, !majorityLost, map[string]int{"x": 13})
				cache := a.Client().Cache("default", "x")
				testkit.Must(t, overwriteSlowly(t, cache))
				_, _, err := cache.Delete(t.Context(), "1")
				testkit.Must(t, err)
				brokertest.PutKey(t, cache, "new", brokertest.MemoryValue(0))
				publishToEveryGroup(t, z)
				expectWALBlocked(t, z)
				if majorityLost {
					b.Kill()
					time.Sleep(20 * time.Second)
				}
				deleteCache(t, a, "x")
				awaitUnblocked(t, z)
			})
		})
	}
}

func TestGroupThatNeedsBlockedFollowerRejectsOnlyWrites(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		a, b, z := startWithUnloadedFollower(t, false, map[string]int{"x": 13})
		b.Stop()
		testkit.Eventually(t, "a leads the cache", func() bool { return cacheStatus(a, "x").Route.Local != nil })
		cache := a.Client().Cache("default", "x")
		brokertest.ExpectReason(t, overwriteSlowly(t, cache), stream.ReasonMemoryFull, "write-ahead log of broker z")
		time.Sleep(10 * time.Second)
		expectWALBlocked(t, z)
		expectKeys(t, cache, 13*brokertest.KeysPerMiB)
		deleteCache(t, a, "x")
		awaitUnblocked(t, z)
	})
}

func TestDeletingLoadedCacheUnblocksFollower(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		a, _, z := startWithUnloadedFollower(t, false, map[string]int{"x": 7, "y": 7})
		testkit.Eventually(t, "one cache is loaded", func() bool { return isUnloaded(z, "x") != isUnloaded(z, "y") })
		loaded, unloaded := "x", "y"
		if isUnloaded(z, "x") {
			loaded, unloaded = "y", "x"
		}
		testkit.Must(t, overwriteSlowly(t, a.Client().Cache("default", unloaded)))
		putKeys(t, a.Client().Cache("default", loaded), 0, 2)
		expectWALBlocked(t, z)
		deleteCache(t, a, loaded)
		awaitUnblocked(t, z)
		awaitSameState(t, unloaded, a, z)
	})
}
