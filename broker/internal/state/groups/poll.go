package groups

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

const (
	// maxRecordSize is the size of the largest record that fits in a response.
	maxRecordSize = wire.MaxRecord - 256
	// maxReadGap is the largest distance between two due records that one read covers.
	maxReadGap = 64
	// An ordered group reads at least minScanRecords at a time, and about maxScanBytes in one commit. Each record counts
	// scanOverhead in addition to its size.
	minScanRecords = 256
	maxScanBytes   = 8 << 20
	scanOverhead   = 512
	// reserveStep limits the memory that a poll reserves beyond the size of its records.
	reserveStep = 64 << 10
)

// poll is one attempt to claim records.
type poll struct {
	owner        owner
	reclaim      bool
	prefetch     bool
	visibilityMS uint64 // 0 selects the group's policy
	maxAttempts  uint32 // 0 selects the group's policy
	maxRecords   int
	maxRun       int // the most records of one key; 0 means 1
	maxBytes     int
	convert      func(*stream.Record) wire.GroupRecord // selects the fields that the client asked for
	size         func(*wire.GroupRecord) int           // returns a record's size in the response
	reserve      func(bytes int64) error

	records         []wire.GroupRecord
	runs            [][]uint64
	suspects        []uint64
	lastAttempts    []uint64
	bytes, reserved int
	full            bool
	// unfinished is set if the poll stopped at a limit of one commit, so that another attempt can find more records.
	unfinished bool
}

// poll fills p with records. It first takes the consumer's own claims from earlier connections, then open records that
// are due, then new records; but see newRecordsGoFirst. After an error, the records already in p.records stay claimed.
func (g *group) poll(p *poll) error {
	if p.reclaim {
		g.reclaim(p.owner)
	}
	p.full, g.pollSize = p.maxRecords == 0, p.maxRecords
	p.visibilityMS = cmp.Or(p.visibilityMS, g.effectivePolicy().VisibilityMS)
	var err error
	if p.owner != (owner{}) {
		err = g.redeliver(p, func(s *summary) bool { return s.reserved > 0 }, func(e *entry) bool { return e.status == reserved && e.owner == p.owner })
	}
	if err == nil && !p.unfinished && g.newRecordsGoFirst() {
		err = g.deliverNew(p)
	}
	if err == nil {
		err = g.redeliver(p, func(s *summary) bool { return s.due <= g.at.now }, func(e *entry) bool { return e.status == available })
	}
	if err == nil && !p.unfinished { // new records must not overtake the open ones that the next attempt finds
		err = g.deliverNew(p)
	}
	if err == nil && g.ordered && p.maxRun > 1 && !p.full {
		err = g.extendRuns(p)
	}
	if len(p.records) == 1 && !p.prefetch && !g.legacy {
		g.find(p.records[0].Offset).flags |= expiryCounts
	}
	return err
}

// reclaim transfers the claims that a named consumer made on older connections to the connection in o, for redelivery.
// Repeated calls for the same connection have no effect.
func (g *group) reclaim(o owner) {
	if i := slices.IndexFunc(g.reclaims, func(r owner) bool { return r.member == o.member }); i >= 0 {
		if g.reclaims[i].connection >= o.connection {
			return
		}
		g.reclaims = slices.Delete(g.reclaims, i, i+1)
	}
	g.reclaims = append(g.reclaims[max(0, len(g.reclaims)+1-maxReclaims):], o)
	for e := range g.entries(func(s *summary) bool { return s.due != never }) {
		if e.owner.member == o.member && e.owner.connection < o.connection {
			if e.status == claimed {
				g.chargeExpiry(e)
			}
			e.status, e.owner = reserved, o
			g.reclaimed = true
		}
	}
}

// redeliver claims the open records for which isDue returns true, or dead-letters them if they have no attempts left.
func (g *group) redeliver(p *poll, mayBeDue func(*summary) bool, isDue func(*entry) bool) error {
	defer g.tidy()
	var due []*entry
	for e := range g.entries(mayBeDue) {
		if !isDue(e) {
			continue
		}
		if e.has(revoked) {
			g.finish(e)
			p.unfinished = p.unfinished || e.followers > 0
			continue
		}
		if e.has(exhausted) || g.legacy && e.attempts >= cmp.Or(p.maxAttempts, legacyAttempts) {
			err := g.moveToDeadLetters(e, fmt.Sprintf("the claim expired on attempt %d: the consumer crashed or did not respond", e.attempts))
			switch {
			case err == nil:
				p.unfinished = p.unfinished || e.followers > 0
				continue
			case errors.Is(err, errCommitFull):
				p.unfinished = true
				continue
			case !isAtLimit(err): // at a limit, the record is delivered again
				return err
			}
		}
		if len(due) < p.maxRecords-len(p.records) {
			due = append(due, e)
		} else if !g.legacy {
			break
		}
	}
	for len(due) > 0 && !p.full {
		n, err := g.redeliverNearby(p, due)
		if err != nil || n == 0 {
			return err
		}
		due = due[n:]
	}
	return nil
}

// redeliverNearby claims the first of the due records and those near it with one read. It returns how many it handled.
func (g *group) redeliverNearby(p *poll, due []*entry) (int, error) {
	if due[0].has(copied) {
		r, err := g.dead.record(due[0].offset)
		if err != nil {
			return 0, err
		}
		return 1, g.redeliverOne(p, due[0], r, false)
	}
	n := 1
	for n < len(due) && due[n].offset-due[n-1].offset <= maxReadGap && !due[n].has(copied) {
		n++
	}
	from, end := due[0].offset, due[n-1].offset+1
	page, err := g.readForDelivery(from, end, int(end-from), p.maxBytes-p.bytes)
	if err != nil {
		return 0, err
	}
	records, sparse := page.records, end-from > uint64(n)
	for i, e := range due[:n] {
		if e.offset >= page.next || p.full {
			return i, nil
		}
		for len(records) > 0 && records[0].Offset < e.offset {
			records = records[1:]
		}
		if len(records) == 0 || records[0].Offset != e.offset { // the log no longer has the record
			if page.removed || g.horizon <= e.offset && e.offset < page.purged {
				g.countRemoved(e.offset)
			} else if e.offset < page.compacted && g.dead.copySize(e.offset) == 0 {
				g.countReplaced(1)
			}
			g.finish(e)
			p.unfinished = p.unfinished || e.followers > 0
		} else if err := g.redeliverOne(p, e, &records[0], sparse); err != nil {
			return i, err
		}
	}
	return n, nil
}

func (g *group) redeliverOne(p *poll, e *entry, r *stream.Record, sparse bool) error {
	if g.learnKey(e, r) {
		p.unfinished = true
		return nil
	}
	alone := e.has(suspect) && !p.prefetch && p.maxAttempts == 0
	if alone && len(p.records) > 0 {
		return nil
	}
	out := p.convert(r)
	if fits, err := p.admit(&out); !fits {
		return err
	}
	g.deliver(p, e, &out, sparse)
	p.full = p.full || alone
	return nil
}

func (g *group) deliverNew(p *poll) error {
	for scanned := 0; !p.full && g.next < g.at.tail && g.affordable() > 0; {
		count, size := p.maxRecords-len(p.records), p.maxBytes-p.bytes
		if g.ordered {
			if g.indexKeys(); g.keys.backlog >= readAheadTarget {
				return nil
			}
			if scanned >= maxScanBytes {
				p.unfinished = true
				return nil
			}
			count = min(max(count, minScanRecords), readAheadTarget-g.keys.backlog+minScanRecords)
		}
		page, err := g.readForDelivery(g.next, g.at.tail, min(count, g.affordable()), size)
		if err != nil || page.next <= g.next {
			return err
		}
		if page.removed {
			g.skipRemoved(page.next)
		}
		p.records = slices.Grow(p.records, min(len(page.records), p.maxRecords-len(p.records)))
		for i := range page.records {
			if p.full {
				return nil
			}
			g.skipAbsent(page.records[i].Offset, &page)
			if opened, err := g.openNew(p, &page.records[i]); !opened {
				return err
			}
			scanned += page.records[i].Size() + scanOverhead
		}
		g.skipAbsent(page.next, &page)
	}
	return nil
}

// openNew opens the next record of the log, and claims it unless its key is busy. It reports false if the record does
// not fit in the response, or if a revoked claim holds its key. That claim may be on the record itself.
func (g *group) openNew(p *poll, r *stream.Record) (bool, error) {
	e := entry{offset: r.Offset, delivery: delivery{skipped: g.skipped}}
	if g.ordered {
		e.key = keyHash(r)
	}
	head := g.headOf(e.key)
	if head != nil && head.has(revoked) {
		return false, nil
	}
	if e.key != 0 {
		g.rankRecord(&e, r)
	}
	if e.status == parked || head != nil {
		g.enqueue(e)
	} else {
		out := p.convert(r)
		if fits, err := p.admit(&out); !fits {
			return false, err
		}
		opened := g.enqueue(e)
		if g.deliver(p, opened, &out, g.ordered); opened.status == finished {
			g.tidy()
		}
	}
	g.next, g.skipped = r.Offset+1, 0
	return true, nil
}

// admit reports whether deliver may be called for a record, and reserves the record's memory.
func (p *poll) admit(r *wire.GroupRecord) (bool, error) {
	size := p.size(r)
	switch {
	case size > maxRecordSize:
		return true, nil
	case len(p.records) > 0 && p.bytes+size > p.maxBytes:
		p.full = true
		return false, nil
	case p.bytes+size > p.reserved:
		more := max(p.bytes+size-p.reserved, min(p.bytes, reserveStep))
		if err := p.reserve(int64(more)); err != nil {
			p.full = true
			return false, err
		}
		p.reserved += more
	}
	return true, nil
}

// deliver claims a record and adds it to p. A record too large for any response is dead-lettered instead, or delayed if
// that fails. If sparse is set, most of the memory that the record shares is not delivered, so deliver copies it.
func (g *group) deliver(p *poll, e *entry, r *wire.GroupRecord, sparse bool) {
	if p.size(r) > maxRecordSize {
		if g.moveToDeadLetters(e, "the record is too large for a poll's response") != nil {
			e.set(delayed, g.at.now+oversizeRetryMS)
		}
		p.unfinished = p.unfinished || e.followers > 0
		return
	}
	e.set(claimed, g.at.now+p.visibilityMS)
	e.owner, e.flags = p.owner, e.flags&^exhausted
	if p.maxAttempts != 0 && !g.legacy && !p.prefetch {
		e.flags |= expiryCounts
	}
	g.addToResponse(p, e, r, sparse)
}

// addToResponse counts the delivery of a claimed or lent record, and adds the record to p.
func (g *group) addToResponse(p *poll, e *entry, r *wire.GroupRecord, sparse bool) {
	e.attempts++
	if p.maxAttempts != 0 && !g.legacy {
		e.limit = p.maxAttempts
	}
	if e.has(suspect) && p.prefetch {
		p.suspects = append(p.suspects, e.offset)
	}
	if e.failures+1 >= g.attemptLimit(e) {
		p.lastAttempts = append(p.lastAttempts, e.offset)
	}
	if sparse {
		r.Payload, r.Key, r.Headers = bytes.Clone(r.Payload), bytes.Clone(r.Key), bytes.Clone(r.Headers)
	}
	r.Attempts, r.SkippedBefore = e.attempts, e.skipped
	p.records, p.bytes = append(p.records, *r), p.bytes+p.size(r)
	p.full = len(p.records) >= p.maxRecords || p.bytes >= p.maxBytes
}
