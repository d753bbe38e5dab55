package history

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anishathalye/porcupine"

	"felix.dev/felix/client"
)

// Cache runs operations on one cache and checks their results. The zero value is ready to use, and all methods are safe
// for concurrent use.
type Cache struct {
	clock, puts           atomic.Int64
	acknowledged, watched sync.Map // version of each written value, as acknowledged to the writer and as seen by Watch

	mu      sync.Mutex
	ops     []porcupine.Operation
	unknown int
}

func parseCacheValue(value []byte) int64 {
	n, _ := strconv.ParseInt(string(value), 10, 64) // the empty value of an absent key parses as 0
	return n
}

// Work runs random operations until ctx ends, with pauses of up to maxPause. With readOnly, it only calls Get.
func (h *Cache) Work(ctx context.Context, c *client.Cache, rng *rand.Rand, maxPause time.Duration, readOnly bool) {
	seen := map[string]client.CacheEntry{}
	for key := 0; ctx.Err() == nil; time.Sleep(time.Duration(rng.Int64N(int64(maxPause)))) {
		if rng.IntN(4) == 0 { // switch to another key only occasionally, so that conditional writes often succeed
			// Move to new keys over time. The cost of the linearizability check is exponential in the number of
			// operations on one key whose outcome is unknown.
			key = int(h.puts.Load()/25) + rng.IntN(8)
		}
		op := cacheOp{kind: cacheOpKind(rng.IntN(int(counterAdd) + 1)), key: strconv.Itoa(key)}
		if readOnly || op.kind == cacheDeleteIf && seen[op.key].Value == nil {
			op.kind = cacheGet
		}
		call := h.clock.Add(1)
		err := h.execute(ctx, c, &op, call, seen)
		op.applied, op.unknown = err == nil, errors.Is(err, client.ErrOutcomeUnknown)
		// Any other error guarantees that nothing was written. Such an operation is left out of the history, so the
		// check fails if it did take effect.
		if op.applied || op.unknown || errors.As(err, new(*client.CacheConflictError)) {
			h.record(op, call)
		}
	}
}

func (h *Cache) record(op cacheOp, call int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ops = append(h.ops, op.toOperation(call, h.clock.Add(1)))
	if op.unknown {
		h.unknown++
	}
}

func (h *Cache) execute(ctx context.Context, c *client.Cache, op *cacheOp, id int64, seen map[string]client.CacheEntry) (err error) {
	last, entry := seen[op.key], client.CacheEntry{Value: fmt.Append(nil, id)}
	op.expect = parseCacheValue(last.Value)
	switch op.kind {
	case cacheGet:
		seen[op.key], _, err = c.Get(ctx, op.key)
		op.got = parseCacheValue(seen[op.key].Value)
	case cacheDelete:
		entry.Value, _, err = c.Delete(ctx, op.key)
		op.got = parseCacheValue(entry.Value)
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

// Watch records the puts of a single-shard cache until ctx ends. It returns an error if the watch fails earlier or
// delivers a value twice.
func (h *Cache) Watch(ctx context.Context, c *client.Cache) error {
	resets := 0
	err := c.Watch(ctx, client.WatchConfig{From: map[uint32]uint64{0: 0}, ResumeTimeout: time.Hour}, func(e client.CacheEvent) error {
		if e.Kind == client.CacheReset {
			resets++
		}
		if e.Kind == client.CachePut {
			if first, repeated := h.watched.LoadOrStore(parseCacheValue(e.Value), e.Version); repeated {
				return fmt.Errorf("value %s was delivered twice: at versions %d and %d, after %d resets", e.Value, first, e.Version, resets)
			}
		}
		return nil
	})
	if ctx.Err() == nil {
		return fmt.Errorf("watch: %w", err)
	}
	return nil
}

// WatchComplete reports whether Watch has seen every acknowledged put, at its version.
func (h *Cache) WatchComplete() bool {
	for value, version := range h.acknowledged.Range {
		if got, _ := h.watched.Load(value); got != version {
			return false
		}
	}
	return true
}

// Puts returns the number of acknowledged puts.
func (h *Cache) Puts() int64 { return h.puts.Load() }

// Check returns an error if the operations are not linearizable or the check times out. Call it after Work returns.
func (h *Cache) Check() error {
	if result := porcupine.CheckOperationsTimeout(cacheModel, h.ops, 2*time.Minute); result != porcupine.Ok {
		return fmt.Errorf("linearizability check of %s: %s", h, result)
	}
	return nil
}

func (h *Cache) String() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return fmt.Sprintf("%d cache operations, %d with an unknown outcome", len(h.ops), h.unknown)
}
