//go:build chaos

package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// TestCacheSeeds checks that a Quorum cache is linearizable, and that a watch misses no write,
// while its leader is partitioned and killed.
func TestCacheSeeds(t *testing.T) {
	trySeeds(t, func(t *testing.T, rng *rand.Rand) {
		c, nw := newInproc(t, 3, rng.Uint64())
		name := nameOf("kv").CacheName()
		testkit.Must(t, c.administer(func(ctx context.Context, a *admin.Client) error {
			_, _, err := a.CreateCache(ctx, admin.CacheSpec{CacheName: name, Durability: "Quorum"}, "")
			return err
		}))
		leader := func(except ...member) member { return c.leader(name.EntryName().Stream, 0, except...) }
		open := func(m member) *client.Cache { return c.dial(m).Cache(namespace, name.Cache) }
		h := &cacheHistory{t: t}
		ctx, stop := context.WithCancel(t.Context())
		load, stopLoad := context.WithCancel(ctx)
		var workers, watcher sync.WaitGroup
		defer func() { stop(); workers.Wait(); watcher.Wait() }()
		watched := open(leader())
		watcher.Go(func() { h.watch(ctx, watched) })
		for i := range 9 {
			// A client that only reads would stay with a deposed leader that serves stale values.
			cache, rng, readOnly := open(c.members[i%3]), rand.New(rand.NewPCG(rng.Uint64(), 0)), i < 3
			workers.Go(func() { h.work(load, cache, rng, readOnly) })
		}
		progress := func() {
			goal := h.puts.Load() + 50
			c.until("puts succeed", func() bool { return h.puts.Load() > goal || t.Failed() })
		}
		faults := 6
		if testing.Short() {
			faults = 2
		}
		for i := range faults {
			progress()
			victim := leader()
			heal := victim.startMember
			if i%2 == 0 {
				nw.Isolate(victim.node())
				heal = func() { nw.Rejoin(victim.node()) }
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
		c.until("the watch delivers every acknowledged put at its version", func() bool { return h.watchComplete() || t.Failed() })
		if result := porcupine.CheckOperationsTimeout(cacheModel, h.ops, 2*time.Minute); result != porcupine.Ok {
			t.Errorf("linearizability check: %s", result)
		}
		t.Logf("%d operations, %d with an unknown outcome", len(h.ops), h.unknown)
	})
}

type cacheHistory struct {
	t                     *testing.T
	clock, puts           atomic.Int64
	acknowledged, watched sync.Map // the version of each value

	mu      sync.Mutex
	ops     []porcupine.Operation
	unknown int
}

func cacheNumber(value []byte) int64 {
	n, _ := strconv.ParseInt(string(value), 10, 64) // an absent key is 0
	return n
}

func (h *cacheHistory) work(ctx context.Context, c *client.Cache, rng *rand.Rand, readOnly bool) {
	seen := map[string]client.CacheEntry{}
	for key := 0; ctx.Err() == nil; time.Sleep(time.Duration(rng.IntN(10)) * time.Millisecond) {
		if rng.IntN(4) == 0 { // rarely enough for conditions to hold
			// The keys shift over time, because the check is exponential in a key's unknown outcomes.
			key = int(h.puts.Load()/25) + rng.IntN(8)
		}
		op := cacheOp{kind: cacheOpKind(rng.IntN(int(counterAdd) + 1)), key: strconv.Itoa(key)}
		if readOnly || op.kind == cacheDeleteIf && seen[op.key].Value == nil {
			op.kind = cacheGet
		}
		call := h.clock.Add(1)
		err := h.execute(ctx, c, &op, call, seen)
		op.applied, op.unknown = err == nil, errors.Is(err, client.ErrOutcomeUnknown)
		// Any other error promises that nothing was written, which the check verifies by omission.
		if op.applied || op.unknown || errors.As(err, new(*client.CacheConflictError)) {
			h.record(op, call)
		}
	}
}

func (h *cacheHistory) record(op cacheOp, call int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ops = append(h.ops, op.between(call, h.clock.Add(1)))
	if op.unknown {
		h.unknown++
	}
}

func (h *cacheHistory) execute(ctx context.Context, c *client.Cache, op *cacheOp, id int64, seen map[string]client.CacheEntry) (err error) {
	last, entry := seen[op.key], client.CacheEntry{Value: fmt.Append(nil, id)}
	op.expect = cacheNumber(last.Value)
	switch op.kind {
	case cacheGet:
		seen[op.key], _, err = c.Get(ctx, op.key)
		op.got = cacheNumber(seen[op.key].Value)
	case cacheDelete:
		entry.Value, _, err = c.Delete(ctx, op.key)
		op.got = cacheNumber(entry.Value)
	case cacheDeleteIf:
		err = c.DeleteIfVersion(ctx, op.key, last.Version)
	case counterGet:
		op.key += " counter"
		op.got, _, err = c.Counter(ctx, op.key)
	case counterAdd:
		op.key, op.value = op.key+" counter", id
		op.got, err = c.Add(ctx, op.key, id)
	case cachePut, cachePutIf:
		switch op.value = id; {
		case op.kind == cachePut:
			entry.Version, err = c.Put(ctx, op.key, entry.Value, 0)
		case last.Value == nil:
			entry.Version, err = c.PutIfAbsent(ctx, op.key, entry.Value, 0)
		default:
			entry.Version, err = c.PutIfVersion(ctx, op.key, entry.Value, 0, last.Version)
		}
		if err == nil {
			seen[op.key] = entry
			h.acknowledged.Store(id, entry.Version)
			h.puts.Add(1)
		}
	}
	return err
}

func (h *cacheHistory) watch(ctx context.Context, c *client.Cache) {
	err := c.Watch(ctx, client.WatchConfig{From: map[uint32]uint64{0: 0}, ResumeTimeout: 2 * time.Minute}, func(e client.CacheEvent) error {
		if e.Kind == client.CachePut {
			if _, repeated := h.watched.LoadOrStore(cacheNumber(e.Value), e.Version); repeated {
				return fmt.Errorf("value %s was delivered twice", e.Value)
			}
		}
		return nil
	})
	if ctx.Err() == nil {
		h.t.Errorf("watch: %v", err)
	}
}

func (h *cacheHistory) watchComplete() bool {
	for value, version := range h.acknowledged.Range {
		if got, _ := h.watched.Load(value); got != version {
			return false
		}
	}
	return true
}
