package pglog

import (
	"strconv"
	"sync"

	"golang.org/x/sync/singleflight"
)

// pageCache caches recently loaded history pages, so that subscribers at the same offsets share one query. Pages
// contain only committed records and never change.
type pageCache struct {
	limit int64
	loads singleflight.Group

	mu    sync.Mutex // guards the fields below
	pages map[pageKey]*page
	order []pageKey // insertion order, for eviction
	bytes int64
}

type pageKey struct {
	log  *Log
	from uint64
}

func newPageCache(limit int64) *pageCache {
	return &pageCache{limit: limit, pages: make(map[pageKey]*page)}
}

// get returns a page that covers the requested offset, which must be below limit. Pages normally start at multiples of
// pageRows, so that subscribers with different start offsets share them.
func (c *pageCache) get(l *Log, at, limit uint64, load func(from, below uint64) (*page, error)) (*page, error) {
	aligned := at - at%pageRows
	for _, from := range []uint64{aligned, at} {
		if p := c.find(pageKey{l, from}, at); p != nil {
			return p, nil
		}
	}
	from, below := aligned, min(aligned+pageRows, limit)
	for {
		p, err := c.load(l, from, below, load)
		switch {
		case err != nil:
			return nil, err
		case p.records == 0 && p.to == below && below < limit:
			from, below = at, limit // skipped offsets can span any number of pages, so one query finds the next record
		case p.to <= at && from != at:
			from = at // the aligned page reached its byte limit too early, so load a page that starts at the requested offset
		default:
			return p, nil
		}
	}
}

func (c *pageCache) find(k pageKey, at uint64) *page {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p := c.pages[k]; p != nil && p.to > at {
		return p
	}
	return nil
}

func (c *pageCache) load(l *Log, from, below uint64, load func(from, below uint64) (*page, error)) (*page, error) {
	key := strconv.FormatUint(from, 10) + "/" + strconv.FormatUint(below, 10) + "/" + l.cfg.Stream
	v, err, _ := c.loads.Do(key, func() (any, error) {
		p, err := load(from, below)
		if err == nil && p.to > from {
			c.put(pageKey{l, from}, p)
		}
		return p, err
	})
	p, _ := v.(*page)
	return p, err
}

func (c *pageCache) put(k pageKey, p *page) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if current := c.pages[k]; current != nil {
		c.bytes -= current.size
	} else {
		c.order = append(c.order, k)
	}
	c.pages[k] = p
	c.bytes += p.size
	for c.bytes > c.limit && len(c.order) > 1 {
		c.bytes -= c.pages[c.order[0]].size
		delete(c.pages, c.order[0])
		c.order = c.order[1:]
	}
}

// evict removes all cached pages of one log.
func (c *pageCache) evict(l *Log) {
	c.mu.Lock()
	defer c.mu.Unlock()
	kept := c.order[:0]
	for _, k := range c.order {
		if k.log != l {
			kept = append(kept, k)
			continue
		}
		c.bytes -= c.pages[k].size
		delete(c.pages, k)
	}
	c.order = kept
}
