package groups

import (
	"cmp"
	"slices"
)

// A run is a key's head and the records that follow it, delivered by one poll. Only the head is claimed. The others are
// lent: they keep waiting, and an acknowledgement passes the claim to the next. The key therefore has one claim at all
// times, and only the record that has the claim can fail.
//
// Any other outcome ends the run and undoes the delivery of its lent records. After an expiry they stay lent, because
// the consumer may have processed them. No run includes them again, so the next crash identifies its record.

// maxRunGap is the largest distance between two neighbours in a run. It limits the search for the next record.
const maxRunGap = 256

// runOwner is the owner of the records of a run. No named consumer has the member 0.
var runOwner = owner{connection: 1}

func (e *entry) leadsRun() bool { return e.status == claimed && e.owner == runOwner && e.key != 0 }

func (e *entry) isLent() bool { return e.status == waiting && e.owner == runOwner }

// extendRuns fills the rest of a response with the records that wait behind its records. It is the last step of a poll,
// so a hot key takes no capacity from other keys.
func (g *group) extendRuns(p *poll) error {
	heads, rest := g.planRuns(p)
	runs := make(map[uint64]int) // index in p.runs by key
	for scanned := 0; len(rest) > 0 && !p.full && scanned < maxScanBytes; {
		n := 1
		for n < len(rest) && rest[n].offset-rest[n-1].offset <= maxReadGap {
			n++
		}
		from, end := rest[0].offset, rest[n-1].offset+1
		page, err := g.at.read(from, end, int(min(end-from, maxPackedRecords)), p.maxBytes-p.bytes)
		if err != nil || len(page.records) == 0 {
			return err
		}
		for i := range page.records {
			r, e := &page.records[i], rest[0]
			if scanned += r.Size() + scanOverhead; r.Offset < e.offset {
				continue
			}
			out := p.convert(r)
			if r.Offset != e.offset || p.size(&out) > maxRecordSize { // redeliver handles the record once it is the head
				return nil
			}
			if fits, err := p.admit(&out); !fits {
				return err
			}
			if head := heads[e.key]; !head.leadsRun() {
				head.owner, runs[e.key] = runOwner, len(p.runs)
				p.runs = append(p.runs, []uint64{head.offset})
			}
			p.runs[runs[e.key]] = append(p.runs[runs[e.key]], e.offset)
			e.owner, rest = runOwner, rest[1:]
			g.addToResponse(p, e, &out, end-from > uint64(n))
		}
	}
	return nil
}

// planRuns returns the response's heads that may lead a run, by key, and the records to lend in offset order.
func (g *group) planRuns(p *poll) (heads map[uint64]*entry, lend []*entry) {
	var sorted []*entry
	for i := range p.records {
		if e := g.find(p.records[i].Offset); e.followers > 0 && e.attempts == 1 && !e.has(redriven|rescan) {
			sorted = append(sorted, e)
		}
	}
	slices.SortFunc(sorted, func(a, b *entry) int { return cmp.Compare(a.offset, b.offset) })
	type plan struct {
		last   uint64
		length int
	}
	heads, growing := make(map[uint64]*entry, len(sorted)), make(map[uint64]plan, len(sorted))
	for _, head := range sorted {
		heads[head.key], growing[head.key] = head, plan{head.offset, 1}
	}
	var visited uint64 // one pass over the pages serves all keys
	for _, head := range sorted {
		for horizon := head.offset + maxRunGap; visited < horizon; {
			from := max(visited, head.offset)
			visited = horizon
			for e := range g.entriesAfter(from, visited) {
				run, ok := growing[e.key]
				switch {
				case len(p.records)+len(lend) == p.maxRecords:
					return heads, lend
				case !ok || e.offset <= run.last:
				case run.length == p.maxRun || e.offset-run.last > maxRunGap || e.awaitsShards() || e.attempts > 0 || e.has(redriven):
					delete(growing, e.key)
				default:
					lend, growing[e.key], horizon = append(lend, e), plan{e.offset, run.length + 1}, e.offset+maxRunGap
				}
			}
		}
	}
	return heads, lend
}

// nextInRun returns the lent record after e, or nil. overtakes reports that a redriven record waits between the two.
func (g *group) nextInRun(e *entry) (next *entry, overtakes bool) {
	for other := range g.entriesAfter(e.offset, e.offset+maxRunGap) {
		switch {
		case other.key != e.key:
		case other.isLent():
			return other, overtakes
		case !other.has(redriven):
			return nil, false
		default:
			overtakes = true
		}
	}
	return nil, false
}

// lentRecords returns the rest of the run that head leads, if any.
func (g *group) lentRecords(head *entry) (lent []*entry) {
	if !head.leadsRun() {
		return nil
	}
	for e, _ := g.nextInRun(head); e != nil; e, _ = g.nextInRun(e) {
		lent = append(lent, e)
	}
	return lent
}

// runHeads returns the records that lead a run, by key.
func (g *group) runHeads() map[uint64]*entry {
	heads := make(map[uint64]*entry)
	for e := range g.entries(func(s *summary) bool { return s.due != never }) {
		if e.leadsRun() {
			heads[e.key] = e
		}
	}
	return heads
}

// passClaim makes a lent record the head of its key. The caller must then finish the former head, which is left waiting.
// A hold by another shard does not stop the record, because the consumer may have started it. The key stays busy, so
// that shard keeps waiting.
func (g *group) passClaim(head, to *entry) {
	to.status, to.deadline, to.awaits = claimed, head.deadline, 0
	to.followers, to.flags = head.followers-1, to.flags|head.flags&rescan
	head.set(waiting, 0)
	g.keys.heads = nil
}

// advanceRun passes the claim of an acknowledged record to the next record of its run, if there is one.
func (g *group) advanceRun(head *entry) {
	if !head.leadsRun() || head.followers == 0 {
		return
	}
	if next, overtakes := g.nextInRun(head); next != nil {
		if g.passClaim(head, next); overtakes {
			next.flags |= rescan
		}
	}
}

// endRun undoes the delivery of the records behind head, which the consumer will not start.
func (g *group) endRun(head *entry) {
	for _, e := range g.lentRecords(head) {
		e.attempts, e.owner = 0, owner{}
	}
}

// interruptRun applies an outcome that names no claim, and so may come from another client. The consumer may continue the
// run, so its records stay lent, as after an expiry.
func interruptRun(head *entry, apply func() error) error {
	if !head.leadsRun() {
		return apply()
	}
	head.owner = owner{}
	err := apply()
	if err != nil {
		head.owner = runOwner
	}
	return err
}

// skipRuns passes each run's claim to its last record before a seek revokes it. The consumer may be at any record of the
// run, so an earlier acknowledgement must not free the key.
func (g *group) skipRuns() {
	for _, head := range g.runHeads() {
		if lent := g.lentRecords(head); len(lent) > 0 {
			g.passClaim(head, lent[len(lent)-1])
		}
	}
}

// splitRuns gives each record of a run its own claim, before the group stops being ordered.
func (g *group) splitRuns() {
	for _, head := range g.runHeads() {
		for _, e := range g.lentRecords(head) {
			g.unblock(e)
			e.status, e.deadline = claimed, head.deadline
		}
	}
}
