package groups

import (
	"sync"
	"weak"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// maxCountedGroups limits the groups whose delayCounts a Coordinator keeps.
const maxCountedGroups = 64

// room returns the number of new records that the group may read. A result of at least maxPackedRecords can be too low.
func (g *group) room() int {
	if g.draining || g.historyLags() {
		return 0
	}
	room := maxOpen - (g.open - g.blocked)
	if room < maxPackedRecords && g.mayAddRetries() {
		room += g.countDelayed()
	}
	if g.ordered {
		return min(room, maxOrderedOpen-g.open)
	}
	return room
}

// mayAddRetries reports whether delayed records are exempt from maxOpen.
func (g *group) mayAddRetries() bool { return !g.legacy && g.pageBytes < maxPageBytes }

// affordable is like room, but also applies lowMemoryOpen. A group with parked records is exempt, because the shards that
// they wait for may in turn wait for this shard to read further.
func (g *group) affordable() int {
	if g.at.lowMemory && !g.hasParked() {
		return min(g.room(), lowMemoryOpen-g.open)
	}
	return g.room()
}

// blockedReason returns the limit that keeps the group from reading its unread records, or "" if none does.
func (g *group) blockedReason() string {
	switch {
	case g.draining, g.historyLags(), g.recordsBetween(g.next, g.at.tail) == 0, g.affordable() > 0:
		return ""
	case g.room() > 0:
		return wire.ReasonMemoryFull
	case g.ordered && g.open >= maxOrderedOpen:
		return wire.ReasonOrderedBacklog
	case g.open-g.blocked-g.countDelayed() >= maxOpen:
		return wire.ReasonTooManyUnacknowledged
	}
	return wire.ReasonRetryBytes
}

// countDelayed returns the number of records that wait for a retry. It includes those in pages that are not decoded, even
// if their delay has ended.
func (g *group) countDelayed() (n int) {
	if !g.delaysCounted {
		g.countStoredDelays()
	}
	for i := range g.pages {
		if p := &g.pages[i]; p.decoded {
			n += countDelayedIn(p.entries)
		} else {
			n += p.delayed
		}
	}
	return n
}

func countDelayedIn(entries []entry) (n int) {
	for i := range entries {
		if entries[i].status == delayed {
			n++
		}
	}
	return n
}

// countStoredDelays sets page.delayed of the pages that are not decoded.
//
// A page's stored summary lacks that number, and decoding every page for each request would be slow. The numbers are
// therefore kept between requests, and only the pages that have changed since are decoded.
func (g *group) countStoredDelays() {
	known := g.at.delays.load()
	counts := make([]pageDelays, 0, len(g.pages))
	var scratch []entry
	for i := range g.pages {
		p := &g.pages[i]
		for len(known) > 0 && known[0].first < p.first {
			known = known[1:]
		}
		switch {
		case len(known) > 0 && known[0].first == p.first && known[0].version == p.version:
			p.delayed = known[0].delayed
		case p.decoded:
			continue
		default:
			scratch, _ = decodePage(scratch[:0], p.first, p.stored) // a request that needs a corrupt page reports it
			p.delayed = countDelayedIn(scratch)
		}
		counts = append(counts, pageDelays{p.first, p.version, p.delayed})
	}
	g.at.delays.store(counts)
	g.delaysCounted = true
}

// pageDelays is the number of delayed records in one version of a page.
type pageDelays struct {
	first, version uint64
	delayed        int
}

// delayCounts is one group's entry in a delayMemo. A nil value remembers nothing.
type delayCounts struct {
	memo  *delayMemo
	shard *stream.Shard
	name  string
}

// delayMemo has the pageDelays of the groups that were most recently near maxOpen, in the order of their pages.
type delayMemo struct {
	mu     sync.Mutex
	groups *simplelru.LRU[groupKey, []pageDelays] // nil until the first store
}

func (c *delayCounts) load() (counts []pageDelays) {
	if c == nil {
		return nil
	}
	c.memo.mu.Lock()
	defer c.memo.mu.Unlock()
	if c.memo.groups != nil {
		counts, _ = c.memo.groups.Get(groupKey{weak.Make(c.shard), c.name})
	}
	return counts
}

func (c *delayCounts) store(counts []pageDelays) {
	if c == nil {
		return
	}
	c.memo.mu.Lock()
	defer c.memo.mu.Unlock()
	if c.memo.groups == nil {
		c.memo.groups, _ = simplelru.NewLRU[groupKey, []pageDelays](maxCountedGroups, nil) // fails only without a positive size
	}
	c.memo.groups.Add(groupKey{weak.Make(c.shard), c.name}, counts)
}
