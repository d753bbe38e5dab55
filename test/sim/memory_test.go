package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// smallMemory is the lowest limit that a broker accepts.
const smallMemory = 16 << 20

// bulkyCache is the cache that fills the brokers' memory.
const bulkyCache = "bulky"

// drawMemoryLimit returns the brokers' memory limit, or 0 for the default. It changes no other draw.
func drawMemoryLimit(seed uint64) int64 {
	if rand.New(rand.NewPCG(seed, 4)).IntN(4) > 0 {
		return 0
	}
	return smallMemory
}

// expectMemoryRefusal writes to the cache until a broker lacks the memory. The refused key must not be stored.
func (w *runLoad) expectMemoryRefusal() {
	t, cache, payload := w.r.t, w.client.Cache(namespace, bulkyCache), make([]byte, 256<<10)
	for i := range smallMemory / len(payload) {
		key := fmt.Sprint("last", i)
		_, err := cache.Put(t.Context(), key, payload, time.Minute)
		if e, ok := errors.AsType[*client.Error](err); !ok || e.Reason != "memory_full" {
			continue // a leader may still be changing
		}
		if _, stored, getErr := cache.Get(t.Context(), key); stored || errors.Is(err, client.ErrOutcomeUnknown) {
			t.Errorf("after %v, the key is stored: %t (%v)", err, stored, getErr)
		}
		return
	}
	t.Errorf("no broker refused a cache as large as its memory limit")
}

// startMemoryPressure publishes more to a Memory stream than its owner's budget holds, so that the owner shrinks
// the rings of all streams. It also writes more to a cache than its replicas accept, with keys that expire.
func (w *runLoad) startMemoryPressure(seed uint64) {
	const filler = "filler"
	r, via, cacheName := w.r, w.r.brokers[0].Admin(), adminName(bulkyCache).CacheName()
	_, _, err := via.CreateStream(r.t.Context(), admin.StreamSpec{Name: adminName(filler), Durability: "Memory"}, "")
	testkit.Must(r.t, err)
	_, _, err = via.CreateCache(r.t.Context(), admin.CacheSpec{CacheName: cacheName, Durability: "Quorum"}, "")
	testkit.Must(r.t, err)
	c := r.c.Dial(r.brokers, func(cfg *client.Config) { cfg.Transport = client.TransportTCP })
	cache, payload := c.Cache(namespace, cacheName.Cache), make([]byte, 256<<10)
	published := 0
	w.writers.repeat(rand.New(rand.NewPCG(seed, 5)), 600*time.Millisecond, func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		if published++; published > smallMemory/len(payload) {
			return
		}
		// Faults and the lack of memory may fail any of these requests.
		_, _ = c.Publish(ctx, clientName(filler), client.Message{Payload: payload})
		_, _ = cache.Put(ctx, fmt.Sprint(published), payload, 10*time.Second)
	})
}
