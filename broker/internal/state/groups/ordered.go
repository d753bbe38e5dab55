package groups

import (
	"cmp"
	"slices"

	"github.com/cespare/xxhash/v2"

	"felix.dev/felix/broker/stream"
)

// A poll of an ordered group stops reading ahead when the keys that are not failing have readAheadTarget waiting
// records, counting at most readAheadPerKey for each. Neither a hot key nor failing keys can reach the target.
const (
	readAheadTarget = 4096
	readAheadPerKey = 16
)

// keyIndex is derived from the pages of an ordered group when a request needs it.
type keyIndex struct {
	heads   map[uint64]uint64 // the offset of each key's head; nil until indexKeys
	backlog int               // waiting records that count towards readAheadTarget
	vacated []vacancy
}

// vacancy is a key whose head was finished while other records waited.
type vacancy struct {
	key       uint64
	from      uint64 // no waiting record of the key has a lower offset
	followers uint32
}

// keyHash returns a nonzero hash of a record's key, or 0 if it has no key. Keys with equal hashes are ordered as one.
func keyHash(r *stream.Record) uint64 {
	if !r.Keyed {
		return 0
	}
	return max(xxhash.Sum64(r.Key), 1)
}

func backlogOf(head *entry) int {
	if head.status == parked || head.failures > 0 || head.expiries > 0 {
		return 0
	}
	return int(min(head.followers, readAheadPerKey))
}

func (g *group) indexKeys() {
	if g.keys.heads != nil {
		return
	}
	g.keys.heads, g.keys.backlog = make(map[uint64]uint64, g.open-g.blocked), 0
	if g.isNearMaxOpen() {
		g.digestPages()
	}
	for i := range g.pages {
		p := &g.pages[i]
		switch {
		case !p.decoded && p.atLoad.open == p.atLoad.waiting:
		case !p.decoded && p.digest != nil && p.atLoad.due > g.at.now: // no expiry has changed the page
			for _, head := range p.digest.heads {
				g.keys.heads[head.key] = head.offset
			}
			g.keys.backlog += p.digest.backlog
		default:
			entries := g.entriesOf(p)
			for j := range entries {
				if e := &entries[j]; e.isHead() {
					g.keys.heads[e.key] = e.offset
					g.keys.backlog += backlogOf(e)
				}
			}
		}
	}
}

// headOf returns the head of a key, or nil if the key has no open record.
func (g *group) headOf(key uint64) *entry {
	if key == 0 {
		return nil
	}
	g.indexKeys()
	if offset, ok := g.keys.heads[key]; ok {
		return g.find(offset)
	}
	return nil
}

// enqueue opens a record. If its key has a head, the record waits.
func (g *group) enqueue(e entry) *entry {
	g.joinKey(&e, e.key)
	return g.insert(e)
}

// joinKey gives a key to a record that is not in the key index. The record waits, or becomes the key's head.
func (g *group) joinKey(e *entry, key uint64) {
	head := g.headOf(key)
	if e.key = key; head != nil {
		g.keys.backlog -= backlogOf(head)
		head.followers++
		g.keys.backlog += backlogOf(head)
		if e.status = waiting; e.offset < head.offset {
			head.flags |= rescan
		}
	} else if e.key != 0 {
		g.keys.heads[e.key] = e.offset
	}
}

// learnKey orders a redriven record whose key was unknown, because its dead letter predates format version 2 or the
// group was not ordered at the redrive. It reports whether the record must now wait.
func (g *group) learnKey(e *entry, r *stream.Record) bool {
	if !g.ordered || e.key != 0 || !e.has(redriven) || !r.Keyed {
		return false
	}
	g.promote() // the key's head may have been finished by the same poll
	g.joinKey(e, keyHash(r))
	if g.parkRedriven(e, r); !e.isBlocked() {
		return false
	}
	e.set(e.status, 0)
	g.blocked++
	return true
}

// vacate notes that a key's head is being finished.
func (g *group) vacate(head *entry) {
	g.keys.heads = nil
	if head.followers == 0 {
		return
	}
	v := vacancy{key: head.key, from: head.offset, followers: head.followers}
	if head.has(rescan) {
		v.from = 0
	}
	g.keys.vacated = append(g.keys.vacated, v)
}

// promote makes the first waiting record of each vacated key its head. One pass over the pages serves all keys.
func (g *group) promote() {
	rest := g.keys.vacated
	if len(rest) == 0 {
		return
	}
	g.keys.vacated, g.keys.heads = rest[:0], nil
	slices.SortFunc(rest, func(a, b vacancy) int { return cmp.Compare(a.from, b.from) })
	sought := make(map[uint64]*vacancy, len(rest))
	for i := range g.pages {
		p := &g.pages[i]
		for ; len(rest) > 0 && rest[0].from/pageSpan <= p.first/pageSpan; rest = rest[1:] {
			sought[rest[0].key] = &rest[0]
		}
		if len(sought) == 0 || !p.decoded && p.atLoad.waiting == 0 {
			continue
		}
		entries := g.entriesOf(p)
		for j := range entries {
			e := &entries[j]
			if e.status != waiting {
				continue
			}
			if v := sought[e.key]; v != nil {
				delete(sought, e.key)
				if e.followers, e.status = v.followers-1, parked; !e.awaitsShards() {
					g.unblock(e)
				}
			}
		}
	}
}

func (g *group) unblock(e *entry) {
	e.status, e.awaits = available, 0
	g.blocked--
}

func (g *group) setOrdered(ordered bool) {
	if ordered == g.ordered {
		return
	}
	g.splitRuns()
	g.ordered, g.draining = ordered, ordered && g.open > 0
	g.handover, g.keys = handover{rewinds: g.handover.rewinds + 1}, keyIndex{}
	for e := range g.entries(nil) {
		if e.isBlocked() {
			g.unblock(e)
		}
		if e.key, e.rank, e.followers, e.flags = 0, 0, 0, e.flags&^rescan; e.has(revoked) {
			g.finish(e)
		}
	}
	g.tidy()
	g.advanceHandover()
}
