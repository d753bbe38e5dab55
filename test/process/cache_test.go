//go:build chaos

package process

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/history"
)

// TestCacheSeeds checks that a Quorum cache is linearizable, and that a watch misses no write,
// while its leader is partitioned and killed.
func TestCacheSeeds(t *testing.T) {
	t.Parallel()
	simulateSeeds(t, func(t *testing.T, rng *rand.Rand) {
		c := startSimulated(t, 3, rng)
		name := nameOf("kv").CacheName()
		testkit.Must(t, c.administer(func(ctx context.Context, a *admin.Client) error {
			_, _, err := a.CreateCache(ctx, admin.CacheSpec{CacheName: name, Durability: "Quorum"}, "")
			return err
		}))
		leader := func(except ...member) member { return c.leader(name.EntryName().Stream, 0, except...) }
		open := func(m member) *client.Cache { return c.dial(m).Cache(namespace, name.Cache) }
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
			cache, rng, readOnly := open(c.members[i%3]), rand.New(rand.NewPCG(rng.Uint64(), 0)), i < 3
			workers.Go(func() { h.Work(load, cache, rng, 10*time.Millisecond, readOnly) })
		}
		progress := func() {
			goal := h.Puts() + 50
			c.until("puts succeed", func() bool { return h.Puts() > goal || t.Failed() })
		}
		for i := range 6 {
			progress()
			victim := leader()
			heal := victim.startMember
			if i%2 == 0 {
				c.isolate(victim)
				heal = c.heal
			} else {
				victim.killMember()
			}
			leader(victim)
			progress()
			heal()
			c.untilInSync()
		}
		progress()
		stopLoad()
		workers.Wait()
		c.until("the watch delivers every acknowledged put at its version", func() bool { return h.WatchComplete() || t.Failed() })
		testkit.Must(t, h.Check())
		t.Log(h)
	})
}
