package groups

import (
	"sync"
	"weak"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"felix.dev/felix/broker/stream"
)

// A group with many waiting retries needs two things from all of its pages that their stored summaries lack: the number of
// retries and, if it is ordered, the heads of its keys. Decoding every page for each request would be slow. The
// leader therefore keeps a digest of each page between requests, and decodes only the pages that have changed since.

// maxDigestedGroups limits the groups whose digests a Coordinator keeps. maxRetryBytes and maxOrderedOpen limit each group's.
const maxDigestedGroups = 32

// pageDigest describes one version of a stored page.
type pageDigest struct {
	first, version uint64
	retries        int
	heads          []keyHead
	backlog        int // see keyIndex
}

type keyHead struct{ key, offset uint64 }

func digestOf(p *page, entries []entry) *pageDigest {
	d := &pageDigest{first: p.first, version: p.version, retries: countRetriesIn(entries)}
	for i := range entries {
		if e := &entries[i]; e.isHead() {
			d.heads, d.backlog = append(d.heads, keyHead{e.key, e.offset}), d.backlog+backlogOf(e)
		}
	}
	return d
}

// awaitsRetry reports whether the record waits for another attempt, which may be due.
func (e *entry) awaitsRetry() bool {
	return e.status == delayed || e.status == available && e.failures > 0
}

// wasRetried is like awaitsRetry, but also holds while that attempt is claimed or parked.
func (e *entry) wasRetried() bool { return e.status == delayed || e.failures > 0 }

func countRetriesIn(entries []entry) (n int) {
	for i := range entries {
		if entries[i].awaitsRetry() {
			n++
		}
	}
	return n
}

// countRetries returns the number of records that wait for a retry, whether or not it is due.
func (g *group) countRetries() (n int) {
	g.digestPages()
	for i := range g.pages {
		if p := &g.pages[i]; p.decoded {
			n += countRetriesIn(p.entries)
		} else {
			n += p.digest.retries
		}
	}
	return n
}

// digestPages sets page.digest of the pages that are not decoded.
func (g *group) digestPages() {
	if g.digested {
		return
	}
	g.digested = true
	kept := g.at.digests.get()
	known, current := kept.current, kept.spare[:0]
	var scratch []entry
	for i := range g.pages {
		p := &g.pages[i]
		for len(known) > 0 && known[0].first < p.first {
			known = known[1:]
		}
		switch {
		case len(known) > 0 && known[0].first == p.first && known[0].version == p.version:
			p.digest = known[0]
		case p.decoded:
			continue
		default:
			var err error
			if scratch, err = decodePage(scratch[:0], p.first, p.stored); err != nil {
				g.err, p.digest = err, new(pageDigest)
				continue
			}
			p.digest = digestOf(p, scratch)
		}
		current = append(current, p.digest)
	}
	clear(kept.current)
	kept.current, kept.spare = current, kept.current
}

// groupDigests has a group's digests in the order of its pages. queue.batchSlot guards it.
type groupDigests struct{ current, spare []*pageDigest }

// digestCache has the digests of the groups that were most recently near maxOpen.
type digestCache struct {
	mu     sync.Mutex
	groups *simplelru.LRU[groupKey, *groupDigests] // nil until the first use
}

// digestRef identifies one group's entry in a digestCache. A nil value keeps nothing.
type digestRef struct {
	cache *digestCache
	shard *stream.Shard
	name  string
}

func (r *digestRef) get() *groupDigests {
	if r == nil {
		return new(groupDigests)
	}
	c, key := r.cache, groupKey{weak.Make(r.shard), r.name}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.groups == nil {
		c.groups, _ = simplelru.NewLRU[groupKey, *groupDigests](maxDigestedGroups, nil) // fails only without a positive size
	}
	digests, ok := c.groups.Get(key)
	if !ok {
		digests = new(groupDigests)
		c.groups.Add(key, digests)
	}
	return digests
}
