package groups

import (
	"slices"

	"felix.dev/felix/broker/wire"
)

// readFunc returns the committed records in a half-open offset range, and the offset at which to continue. The first
// record may exceed maxBytes.
type readFunc func(from, end uint64, maxRecords, maxBytes int) (records []wire.GroupRecord, next uint64, err error)

// poll is one attempt to claim records.
type poll struct {
	read         readFunc
	owner        owner
	reclaim      bool
	visibilityMS uint64
	maxAttempts  uint32
	maxRecords   int
	maxBytes     int
	size         func(*wire.GroupRecord) int // returns a record's size in the response

	records []wire.GroupRecord
	bytes   int
	full    bool
}

// maxRecordSize is the size of the largest record that fits in a response.
const maxRecordSize = wire.MaxRecord - 256

// poll fills p with records. It first takes the consumer's own claims from earlier connections, then records due for
// redelivery, then new records. After a read error, the records already in p.records stay claimed.
func (g *group) poll(at shardView, p *poll) error {
	if !g.exists {
		g.exists, g.next = true, at.oldest
	}
	if p.reclaim {
		g.reclaim(p.owner)
	}
	p.full = p.maxRecords == 0
	if err := g.redeliver(at, p, func(e *entry) bool { return e.status == reserved && e.owner == p.owner }); err != nil {
		return err
	}
	if err := g.redeliver(at, p, func(e *entry) bool { return e.status == available }); err != nil {
		return err
	}
	g.compact()
	return g.deliverNew(at, p)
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
	for i := range g.open {
		if e := &g.open[i]; e.owner.member == o.member && e.owner.connection < o.connection {
			e.status, e.owner = reserved, o
		}
	}
}

// redeliver claims the open records for which due returns true, or dead-letters them if they have no attempts left. It
// reads each run of consecutive offsets at once.
func (g *group) redeliver(at shardView, p *poll, due func(*entry) bool) error {
	for i := range g.open {
		if e := &g.open[i]; due(e) && e.attempts >= p.maxAttempts {
			g.moveToDeadLetters(e) // if the dead-letter list is full, the record is delivered again
		}
	}
	for rest := g.open; len(rest) > 0 && !p.full; {
		from, n := rest[0].offset, 0
		for n < min(len(rest), p.maxRecords-len(p.records)) && rest[n].offset == from+uint64(n) && due(&rest[n]) {
			n++
		}
		if n == 0 {
			rest = rest[1:]
			continue
		}
		end := from + uint64(n)
		records, next, err := p.read(from, end, n, p.maxBytes-p.bytes)
		if err != nil || next <= from {
			return err
		}
		for ; len(rest) > 0 && rest[0].offset < min(next, end); rest = rest[1:] {
			if len(records) == 0 || records[0].Offset != rest[0].offset {
				rest[0].status = finished // the log no longer has the record
				continue
			}
			if !g.deliver(at, p, &rest[0], &records[0]) {
				return nil
			}
			records = records[1:]
		}
	}
	return nil
}

func (g *group) deliverNew(at shardView, p *poll) error {
	for !p.full && g.next < at.tail && len(g.open) < maxOpen {
		records, next, err := p.read(g.next, at.tail, min(p.maxRecords-len(p.records), maxOpen-len(g.open)), p.maxBytes-p.bytes)
		if err != nil || next <= g.next {
			return err
		}
		if p.records == nil {
			p.records = records[:0] // reuse the slice; deliver never appends past the record being read
		}
		for i := range records {
			g.skipTo(records[i].Offset)
			e := entry{g.next, delivery{skipped: g.skipped}}
			if !g.deliver(at, p, &e, &records[i]) {
				return nil
			}
			g.open = append(g.open, e)
			g.next, g.skipped = e.offset+1, 0
		}
		g.skipTo(next)
	}
	return nil
}

// deliver claims a record and adds it to p. A record too large for any response is dead-lettered instead, or delayed if
// the dead-letter list is full. deliver returns false if the record does not fit in this response.
func (g *group) deliver(at shardView, p *poll, e *entry, r *wire.GroupRecord) bool {
	size := p.size(r)
	switch {
	case size > maxRecordSize:
		if !g.moveToDeadLetters(e) {
			e.set(delayed, at.now+uint64(defaultVisibility.Milliseconds()))
		}
		return true
	case len(p.records) > 0 && p.bytes+size > p.maxBytes:
		p.full = true
		return false
	}
	e.status, e.deadline, e.owner = claimed, at.now+p.visibilityMS, p.owner
	e.attempts++
	r.Attempts, r.SkippedBefore = e.attempts, e.skipped
	p.records, p.bytes = append(p.records, *r), p.bytes+size
	p.full = len(p.records) >= p.maxRecords || p.bytes >= p.maxBytes
	return true
}
