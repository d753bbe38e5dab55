package groups

import (
	"cmp"
	"iter"
	"math"
	"slices"

	"felix.dev/felix/internal/format/groupformat"
)

// pageSpan is the number of consecutive offsets that a page covers. It is part of the stored format.
const pageSpan = groupformat.PageSpan

// never is the due time of a page that no poll can claim from.
const never = math.MaxUint64

// summary describes a page, so that most requests need not decode it.
type summary struct {
	open, waiting, parked int
	reserved              int
	uncopied              int    // records that retention can remove
	due                   uint64 // the first time at which a poll can claim a record
}

// page holds the open records of one range of pageSpan offsets.
type page struct {
	first       uint64 // the first offset of the range
	stored      []byte // nil for a new page
	decoded     bool
	hasFinished bool
	entries     []entry     // ordered by offset; valid if decoded is set
	atLoad      summary     // valid unless decoded is set
	version     uint64      // of stored
	digest      *pageDigest // see group.digestPages
}

func (p *page) summary() summary {
	if !p.decoded {
		return p.atLoad
	}
	s := summary{due: never}
	for i := range p.entries {
		e := &p.entries[i]
		switch e.status {
		case finished:
			continue
		case waiting:
			s.waiting++
		case parked:
			s.parked++
		case reserved:
			s.reserved++
			fallthrough
		case available, claimed, delayed:
			s.due = min(s.due, e.deadline)
		}
		if s.open++; !e.has(copied) {
			s.uncopied++
		}
	}
	return s
}

func (p *page) search(offset uint64) (int, bool) {
	if i := offset - p.first; i < uint64(len(p.entries)) && p.entries[i].offset == offset {
		return int(i), true
	}
	return slices.BinarySearchFunc(p.entries, offset, func(e entry, o uint64) int { return cmp.Compare(e.offset, o) })
}

// entriesOf decodes a page if necessary, and expires its claims and delays. A corrupt page sets g.err.
func (g *group) entriesOf(p *page) []entry {
	if !p.decoded {
		var err error
		if p.entries, err = decodePage(p.entries[:0], p.first, p.stored); err != nil {
			g.err = err
		}
		p.decoded = true
		for i := range p.entries {
			g.expire(&p.entries[i])
		}
	}
	return p.entries
}

// searchPage returns the position of the page that covers offset, and whether it exists.
func (g *group) searchPage(offset uint64) (int, bool) {
	first := offset - offset%pageSpan
	if i := g.recentPage; i < len(g.pages) && g.pages[i].first == first {
		return i, true
	}
	lo, hi := 0, len(g.pages)
	for lo < hi {
		if mid := (lo + hi) / 2; g.pages[mid].first < first {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	g.recentPage = lo
	return lo, lo < len(g.pages) && g.pages[lo].first == first
}

// find returns the open record at offset, or nil. The pointer is valid until the next insert or tidy.
func (g *group) find(offset uint64) *entry {
	i, ok := g.searchPage(offset)
	if !ok {
		return nil
	}
	entries := g.entriesOf(&g.pages[i])
	if j, ok := g.pages[i].search(offset); ok && entries[j].status != finished {
		return &entries[j]
	}
	return nil
}

// appendPage adds a page after all others. It reuses the memory of a page that an earlier load left.
func (g *group) appendPage(p page) {
	if n := len(g.pages); n < cap(g.pages) {
		p.entries = g.pages[:n+1][n].entries[:0]
	}
	g.pages = append(g.pages, p)
}

// insert adds an open record whose offset is in no page.
func (g *group) insert(e entry) *entry {
	i, ok := g.searchPage(e.offset)
	if !ok {
		g.appendPage(page{first: e.offset - e.offset%pageSpan, decoded: true})
		added := g.pages[len(g.pages)-1]
		copy(g.pages[i+1:], g.pages[i:])
		g.pages[i] = added
	}
	p := &g.pages[i]
	j := len(g.entriesOf(p))
	if j > 0 && p.entries[j-1].offset > e.offset {
		j, _ = p.search(e.offset)
	}
	p.entries = slices.Insert(p.entries, j, e)
	if g.open++; e.isBlocked() {
		g.blocked++
	}
	return &p.entries[j]
}

// entries yields the open records of the pages that want accepts, in offset order. The want function may be nil. It is
// only a shortcut, so entries can also yield the records of other pages.
func (g *group) entries(want func(*summary) bool) iter.Seq[*entry] {
	return func(yield func(*entry) bool) {
		for i := range g.pages {
			p := &g.pages[i]
			if !p.decoded && want != nil && !want(&p.atLoad) {
				continue
			}
			entries := g.entriesOf(p)
			for j := range entries {
				if entries[j].status != finished && !yield(&entries[j]) {
					return
				}
			}
		}
	}
}

// entriesAfter yields the open records above the offset after, up to and including last.
func (g *group) entriesAfter(after, last uint64) iter.Seq[*entry] {
	return func(yield func(*entry) bool) {
		for i, _ := g.searchPage(after + 1); i < len(g.pages) && g.pages[i].first <= last; i++ {
			entries := g.entriesOf(&g.pages[i])
			for j, _ := g.pages[i].search(after + 1); j < len(entries) && entries[j].offset <= last; j++ {
				if entries[j].status != finished && !yield(&entries[j]) {
					return
				}
			}
		}
	}
}

// finish closes an open record. The caller must call tidy before it inserts a record.
func (g *group) finish(e *entry) {
	if g.open--; e.isBlocked() {
		g.blocked--
	}
	if e.key != 0 && e.status != waiting {
		g.vacate(e)
	}
	e.status = finished
	if e.has(copied) {
		g.releaseCopy(e.offset)
	}
	if e.failures > 0 {
		g.dead.putLastError(e.offset, "")
	}
	i, _ := g.searchPage(e.offset)
	g.pages[i].hasFinished = true
}

// tidy removes finished records, and makes the next record of each of their keys available.
func (g *group) tidy() {
	for i := range g.pages {
		if p := &g.pages[i]; p.hasFinished {
			p.entries, p.hasFinished = slices.DeleteFunc(p.entries, func(e entry) bool { return e.status == finished }), false
		}
	}
	g.promote()
	g.draining = g.draining && g.open > 0
}

// nextDue returns the first time at which a poll can claim an open record.
func (g *group) nextDue() uint64 {
	due := uint64(never)
	for i := range g.pages {
		due = min(due, g.pages[i].summary().due)
	}
	return due
}
