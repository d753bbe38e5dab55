package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// lifetime is the age limit of all streams and the TTL of the keys below. It is longer than a run and shorter than the
// error of a wrong clock.
const lifetime = 90 * time.Minute

// clocks sets one clock at a time wrong, also while its broker is down. It does not count as a fault, so the broker
// must still serve. It has its own random source, so that it changes no other draw.
type clocks struct {
	r     *run
	rand  *rand.Rand
	cache *client.Cache
	keys  []string // acknowledged; the writer's until the writers have stopped

	wrong *simcluster.Node // nil if all clocks are right
	by    time.Duration
}

// startClocks returns nil for half of the seeds.
func startClocks(r *run, seed uint64) *clocks {
	k := &clocks{r: r, rand: rand.New(rand.NewPCG(seed, 1))}
	if k.rand.IntN(2) == 0 {
		return nil
	}
	w, name := r.load, adminName("expiring").CacheName()
	_, _, err := r.brokers[0].Admin().CreateCache(r.t.Context(), admin.CacheSpec{CacheName: name, Durability: "Quorum"}, "")
	testkit.Must(r.t, err)
	k.cache = r.c.Dial(r.brokers).Cache(namespace, name.Cache)
	w.writers.repeat(rand.New(rand.NewPCG(seed, 2)), 2*time.Second, func(ctx context.Context) {
		key := fmt.Sprint(len(k.keys))
		if _, err := k.cache.Put(ctx, key, []byte("v"), lifetime); err == nil {
			k.keys = append(k.keys, key)
		}
	})
	w.checks = append(w.checks, k.checkKeys)
	return k
}

// step may correct the wrong clock, and may then set one wrong.
func (k *clocks) step() {
	if k == nil || k.rand.IntN(3) > 0 {
		return
	}
	k.correct()
	if k.rand.IntN(4) == 0 {
		return
	}
	offsets := []time.Duration{2 * time.Hour, -2 * time.Hour, 240 * time.Hour, -240 * time.Hour}
	k.wrong, k.by = k.r.brokers[k.rand.IntN(len(k.r.brokers))], offsets[k.rand.IntN(len(offsets))]
	k.r.logf("set the clock of %s wrong by %v", k.wrong.Name, k.by)
	k.wrong.StepClock(k.by)
}

func (k *clocks) correct() {
	if k.wrong != nil {
		k.r.logf("correct the clock of %s", k.wrong.Name)
		k.wrong.StepClock(-k.by)
		k.wrong = nil
	}
}

// finish corrects the clock, and waits for the expiry of anything that it has dated too early.
func (k *clocks) finish() {
	if k != nil {
		k.correct()
		time.Sleep(7 * time.Second)
	}
}

func (k *clocks) checkKeys() {
	for _, key := range k.keys {
		k.r.within(syncLimit, "read the key "+key, func(ctx context.Context) error {
			entry, found, err := k.cache.Get(ctx, key)
			if err == nil && (!found || time.Until(entry.ExpiresAt) > lifetime+time.Minute) {
				k.r.t.Fatalf("the key %s with a TTL of %v: found %t, expires at %v", key, lifetime, found, entry.ExpiresAt)
			}
			return err
		})
	}
}
