package eventzip

import (
	"bytes"
	"hash/maphash"
	"math"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"felix.dev/felix/broker/bufpool"
	"felix.dev/felix/broker/internal/base/memory"
)

const (
	// MinTextBytes is the size of the smallest text that is compressed.
	MinTextBytes = 256
	// maxTextBytes is the size of the parts in which a longer text is compressed.
	maxTextBytes = 64 << 10

	// The entries may use maxCacheBytes, but at most 1/cacheShare of the memory budget. So may the compressors, but
	// there is always one.
	maxCacheBytes, cacheShare = 32 << 20, 32
	// entryBytes estimates the memory of an entry without its text and blocks.
	entryBytes = 256
	// idleTimeout is the interval at which the cache checks whether it is still used.
	idleTimeout = 10 * time.Second
)

// Cache has the blocks of recently sent texts.
type Cache struct {
	budget *memory.Budget
	limit  int64
	seed   maphash.Seed
	// compressors has the compressors that are not in use. A nil element is one that has yet to be allocated.
	compressors chan *compressor

	size         atomic.Int64 // the memory of the entries; changes only with mu
	compressions atomic.Uint64

	mu      sync.Mutex // guards the fields below and entry.charged; never held while compressing or charging
	entries *simplelru.LRU[key, *entry]
	active  bool // whether the budget tracks the cache, and a call of expire is scheduled
	used    bool // whether there was a lookup since the last call of expire
}

// key identifies an entry, unless two texts have the same hash.
type key struct {
	scope    Scope
	hash     uint64
	template idTemplate
}

type entry struct {
	text    []byte // immutable
	once    sync.Once
	blocks  blocks // set by once
	charged int64
}

// Scope separates the entries of different streams, so that the time of a call reveals nothing about another stream.
type Scope uint64

// NewCache returns an empty cache. The budget may be nil.
func NewCache(budget *memory.Budget) *Cache {
	c := &Cache{budget: budget, limit: budget.Scale(maxCacheBytes, cacheShare), seed: maphash.MakeSeed()}
	c.entries, _ = simplelru.NewLRU[key, *entry](math.MaxInt, nil) // fails only for a size below 1
	c.compressors = make(chan *compressor, min(runtime.GOMAXPROCS(0), max(int(c.limit/compressorBytes), 1)))
	for range cap(c.compressors) {
		c.compressors <- nil
	}
	return c
}

// Scope returns the scope of the stream with the given name.
func (c *Cache) Scope(name string) Scope { return Scope(maphash.String(c.seed, name)) }

// Compressions returns the number of texts that the cache has compressed.
func (c *Cache) Compressions() uint64 { return c.compressions.Load() }

// Append appends the blocks of text to dst. It stores a text that is small or shrinks too little without compression.
func (c *Cache) Append(dst []byte, scope Scope, text []byte) []byte {
	for len(text) > maxTextBytes {
		dst = c.appendPart(dst, scope, text[:maxTextBytes])
		text = text[maxTextBytes:]
	}
	return c.appendPart(dst, scope, text)
}

func (c *Cache) appendPart(dst []byte, scope Scope, text []byte) []byte {
	if len(text) < MinTextBytes {
		return AppendStored(dst, text)
	}
	if t := findTemplate(text); !t.isZero() {
		if b := c.templateBlocks(scope, text, t); b.bytes != nil {
			return b.appendTo(dst, text, t)
		}
	}
	if b := c.blocksOf(scope, text, idTemplate{}); b.bytes != nil {
		return append(dst, b.bytes...)
	}
	return AppendStored(dst, text)
}

func (c *Cache) templateBlocks(scope Scope, text []byte, t idTemplate) blocks {
	buf := bufpool.Take(len(text))
	defer buf.Give()
	masked, ok := t.appendFilled(buf.B, text, masks)
	if !ok {
		return blocks{}
	}
	return c.blocksOf(scope, masked, t)
}

// blocksOf returns the blocks of a text. Concurrent callers with the same text wait for the first.
func (c *Cache) blocksOf(scope Scope, text []byte, t idTemplate) blocks {
	k := key{scope, maphash.Bytes(c.seed, text), t}
	e := c.lookUp(k, text)
	if !bytes.Equal(e.text, text) {
		return c.compress(text, t)
	}
	e.once.Do(func() {
		e.blocks = c.compress(text, t)
		c.charge(k, e)
	})
	return e.blocks
}

// lookUp returns the entry of a key, and adds one if there is none.
func (c *Cache) lookUp(k key, text []byte) *entry {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.used = true
	if e, ok := c.entries.Get(k); ok {
		return e
	}
	if !c.active {
		c.active = true
		c.budget.Track(memory.Derived, c)
		time.AfterFunc(idleTimeout, c.expire)
	}
	e := &entry{text: bytes.Clone(text)}
	c.entries.Add(k, e)
	return e
}

// charge counts a completed entry, unless it has been evicted, and evicts others if necessary.
func (c *Cache) charge(k key, e *entry) {
	size := int64(entryBytes + cap(e.text) + cap(e.blocks.bytes))
	c.budget.Charge(memory.Shapes, size) // may call Shrink
	c.mu.Lock()
	defer c.mu.Unlock()
	if current, _ := c.entries.Peek(k); current != e {
		c.budget.Release(memory.Shapes, size)
		return
	}
	e.charged = size
	c.size.Add(size)
	c.evict(c.limit)
}

// evict removes the least recently used entries down to limit bytes. The caller holds mu.
func (c *Cache) evict(limit int64) {
	for c.size.Load() > limit {
		_, e, _ := c.entries.RemoveOldest()
		c.size.Add(-e.charged)
		c.budget.Release(memory.Shapes, e.charged)
	}
}

func (c *Cache) compress(text []byte, t idTemplate) blocks {
	z := <-c.compressors
	if z == nil {
		z = &compressor{}
		c.budget.Charge(memory.Shapes, compressorBytes)
	}
	defer func() { c.compressors <- z }()
	c.compressions.Add(1)
	return z.compress(text, t)
}

// expire frees the cache's memory if there was no lookup since its last call.
func (c *Cache) expire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.used || !c.freeCompressors() {
		c.used = false
		time.AfterFunc(idleTimeout, c.expire)
		return
	}
	c.evict(0)
	c.active = false
	c.budget.Untrack(memory.Derived, c)
}

// freeCompressors frees the compressors that are not in use, and reports whether none was.
func (c *Cache) freeCompressors() bool {
	idle := 0
	for range cap(c.compressors) {
		select {
		case z := <-c.compressors:
			idle++
			if z != nil {
				c.budget.Release(memory.Shapes, compressorBytes)
			}
		default:
		}
	}
	for range idle {
		c.compressors <- nil
	}
	return idle == cap(c.compressors)
}

// Size implements memory.Cache.
func (c *Cache) Size() (bytes, written int64) { return c.size.Load(), 0 }

// Shrink implements memory.Cache.
func (c *Cache) Shrink(limit int64, _ bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.evict(max(limit, 0))
}
