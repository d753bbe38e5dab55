package kafka

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/stream"
)

const (
	// batchCacheBytes limits the cache. A small memory budget lowers it.
	batchCacheBytes = 32 << 20
	// batchOverhead estimates the memory of a cached batch besides its data.
	batchOverhead = 160
)

// shardKey identifies the records of an open shard between two compactions, without keeping a closed shard in memory.
type shardKey struct {
	shard   weak.Pointer[stream.Shard]
	version uint64
	codecs  codecSet // the codecs that the batches may have

	appendTime bool // whether records without a producer time are marked as LogAppendTime
}

// encodedBatch is one compressed record batch or several uncompressed ones. It is immutable, and has all of the shard's
// records from offset from up to next.
type encodedBatch struct {
	shard      shardKey
	from, next uint64
	records    int
	data       []byte

	fetches  atomic.Int64                 // by plaintext connections
	position atomic.Pointer[filePosition] // nil unless the batch was copied into a file
}

func (b *encodedBatch) cost() int64 { return int64(cap(b.data)) + batchOverhead }

type position struct {
	shard  shardKey
	offset uint64
}

// batchCache lets all fetchers of a shard share one encoding of its records. It evicts the oldest batches first.
type batchCache struct {
	budget *memory.Budget
	limit  *memory.Share
	files  *batchFiles

	mu      sync.Mutex
	byShard map[shardKey][]*encodedBatch // ordered by offset, without overlaps
	byAge   []*encodedBatch
	loading map[position]chan struct{} // each channel is closed when the batches at its position have been added
	bytes   int64
	written int64 // Unix nanoseconds
}

func newBatchCache(budget *memory.Budget) *batchCache {
	c := &batchCache{
		budget: budget, limit: budget.Share(batchCacheBytes, 16), files: newBatchFiles(budget),
		byShard: make(map[shardKey][]*encodedBatch), loading: make(map[position]chan struct{}),
	}
	budget.Track(memory.Derived, c)
	return c
}

func (c *batchCache) close() {
	c.budget.Untrack(memory.Derived, c)
	c.Shrink(0, true)
	c.files.close()
}

// search returns the index of the first batch that ends after offset.
func search(batches []*encodedBatch, offset uint64) int {
	i, _ := slices.BinarySearchFunc(batches, offset+1, func(b *encodedBatch, next uint64) int { return cmp.Compare(b.next, next) })
	return i
}

// has reports whether a cached batch covers the position.
func (c *batchCache) has(at position) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	batches := c.byShard[at.shard]
	i := search(batches, at.offset)
	return i < len(batches) && batches[i].from <= at.offset
}

// get returns consecutive batches, the first of which covers the position. If that one is not cached, get calls load
// with the offset at which cached batches resume, or 0. Concurrent callers share a load. A cached batch that starts below
// oldest is not used, because it contains deleted records.
func (c *batchCache) get(ctx context.Context, at position, oldest uint64, load func(end uint64) ([]*encodedBatch, error)) ([]*encodedBatch, error) {
	for {
		c.mu.Lock()
		batches, end := c.byShard[at.shard], uint64(0)
		i := search(batches, at.offset)
		if i < len(batches) {
			switch b := batches[i]; {
			case b.from > at.offset:
				end = b.from
			case b.from < oldest:
				end = b.next
			default:
				c.mu.Unlock()
				return []*encodedBatch{b}, nil
			}
		}
		popular := i > 0 && batches[i-1].next == at.offset && batches[i-1].fetches.Load() >= popularFetches
		loaded, inProgress := c.loading[at]
		if !inProgress {
			loaded = make(chan struct{})
			c.loading[at] = loaded
		}
		c.mu.Unlock()
		if !inProgress {
			batches, err := load(end)
			if popular { // the fetchers of the preceding batch are about to need these
				c.files.store(batches)
			}
			c.add(at, batches)
			close(loaded)
			return batches, err
		}
		select {
		case <-loaded:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

func (c *batchCache) add(at position, loaded []*encodedBatch) {
	c.mu.Lock()
	delete(c.loading, at)
	before := c.bytes
	for _, b := range loaded {
		batches := c.byShard[b.shard]
		if i := search(batches, b.from); i == len(batches) || batches[i].from >= b.next {
			c.byShard[b.shard], c.byAge = slices.Insert(batches, i, b), append(c.byAge, b)
			c.bytes += b.cost()
		}
	}
	c.evict(c.limit.Current())
	c.written = time.Now().UnixNano()
	grown := c.bytes - before
	c.mu.Unlock()
	c.budget.Charge(memory.Egress, grown) // may call Shrink
}

// evict requires c.mu.
func (c *batchCache) evict(limit int64) {
	for c.bytes > limit {
		b := c.byAge[0]
		c.byAge[0], c.byAge = nil, c.byAge[1:]
		c.bytes -= b.cost()
		switch batches := c.byShard[b.shard]; {
		case len(batches) == 1:
			delete(c.byShard, b.shard)
		case batches[0] == b:
			batches[0], c.byShard[b.shard] = nil, batches[1:]
		default:
			i := search(batches, b.from)
			c.byShard[b.shard] = slices.Delete(batches, i, i+1)
		}
	}
}

// Size implements memory.Cache.
func (c *batchCache) Size() (bytes, written int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.bytes, c.written
}

// Shrink implements memory.Cache.
func (c *batchCache) Shrink(limit int64, _ bool) {
	c.mu.Lock()
	before := c.bytes
	c.evict(max(limit, 0))
	freed := before - c.bytes
	c.mu.Unlock()
	c.budget.Release(memory.Egress, freed)
}
