//go:build chaos

package chaos

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/chaoskit"
	"felix.dev/felix/internal/testkit/history"
	"felix.dev/felix/internal/testkit/workload"
)

// TestCacheSeeds checks that a Quorum cache is linearizable, and that a watch misses no write,
// while its leader is partitioned and killed.
func TestCacheSeeds(t *testing.T) {
	t.Parallel()
	simulateSeeds(t, func(t *testing.T, rng *rand.Rand) {
		c := startSimulated(t, 3, rng)
		name := chaoskit.AdminName("kv").CacheName()
		testkit.Must(t, c.Administer(func(ctx context.Context, a *admin.Client) error {
			_, _, err := a.CreateCache(ctx, admin.CacheSpec{CacheName: name, Durability: "Quorum"}, "")
			return err
		}))
		leader := func(except ...chaoskit.Member) chaoskit.Member {
			return c.Leader(name.EntryName().Stream, 0, except...)
		}
		open := func(m chaoskit.Member) *client.Cache { return c.Dial(m).Cache(workload.Namespace, name.Cache) }
		h := &history.Cache{}
		ctx, stop := context.WithCancel(t.Context())
		load, stopLoad := context.WithCancel(ctx)
		var workers, watcher sync.WaitGroup
		defer func() { stop(); workers.Wait(); watcher.Wait() }()
		watched := open(leader())
		watcher.Go(func() {
			if err := h.Watch(ctx, watched); err != nil {
				t.Error(err)
			}
		})
		for i := range 9 {
			// A client that only reads would stay with a deposed leader that serves stale values.
			cache, rng, readOnly := open(c.Members[i%3]), rand.New(rand.NewPCG(rng.Uint64(), 0)), i < 3
			workers.Go(func() { h.Work(load, cache, rng, 10*time.Millisecond, readOnly) })
		}
		progress := func() {
			goal := h.Puts() + 50
			c.Until("puts succeed", func() bool { return h.Puts() > goal || t.Failed() })
		}
		for i := range 6 {
			progress()
			victim := leader()
			heal := victim.Spawn
			if i%2 == 0 {
				isolate(c, victim)
				heal = c.Sim.Net.HealAll
			} else {
				victim.Kill()
			}
			leader(victim)
			progress()
			heal()
			c.UntilInSync()
		}
		progress()
		stopLoad()
		workers.Wait()
		c.Until("the watch delivers every acknowledged put at its version", func() bool { return h.WatchComplete() || t.Failed() })
		testkit.Must(t, h.Check())
		t.Log(h)
	})
}
