package groups

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/shardstate"
)

// The first byte of a group's header. See docs/internals/formats/consumer-group.md.
const (
	formatV1 = 1
	formatV2 = 2
)

var errCorrupt = errors.New("groups: the stored state is corrupt")

func appendUvarints(b []byte, values ...uint64) []byte {
	for _, v := range values {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

func bit(set bool) uint64 {
	if set {
		return 1
	}
	return 0
}

type decoder struct {
	rest   []byte
	failed bool
}

func (d *decoder) fail() { d.rest, d.failed = nil, true }

func (d *decoder) readAtMost(limit uint64) uint64 {
	v, n := binary.Uvarint(d.rest)
	if n <= 0 || v > limit {
		d.fail()
		return 0
	}
	d.rest = d.rest[n:]
	return v
}

func (d *decoder) uint64() uint64 { return d.readAtMost(math.MaxUint64) }
func (d *decoder) uint32() uint32 { return uint32(d.readAtMost(math.MaxUint32)) }
func (d *decoder) bool() bool     { return d.readAtMost(1) == 1 }

func (d *decoder) fixed64() uint64 {
	if len(d.rest) < 8 {
		d.fail()
		return 0
	}
	v := binary.BigEndian.Uint64(d.rest)
	d.rest = d.rest[8:]
	return v
}

func (d *decoder) field() []byte {
	field, rest, ok := shardstate.CutField(d.rest)
	if d.rest = rest; !ok {
		d.fail()
	}
	return field
}

// end returns an error unless all input was decoded.
func (d *decoder) end() error {
	if d.failed || len(d.rest) > 0 {
		return errCorrupt
	}
	return nil
}

func appendReclaims(b []byte, reclaims []owner) []byte {
	b = appendUvarints(b, uint64(len(reclaims)))
	for _, o := range reclaims {
		b = appendUvarints(b, o.member, o.connection)
	}
	return b
}

func (d *decoder) reclaims() (reclaims []owner) {
	for range d.readAtMost(maxReclaims) {
		reclaims = append(reclaims, owner{d.uint64(), d.uint64()})
	}
	return reclaims
}

func (d *decoder) spans() (spans []span) {
	for range d.readAtMost(maxControlSpans) {
		spans = append(spans, span{d.uint64(), d.uint64()})
	}
	return spans
}

// encode returns the stored header. The cursor is stored for backups, which do not decode pages.
func (h *header) encode(cursor uint64) []byte {
	p, o := &h.policy, &h.handover
	b := appendUvarints(append(make([]byte, 0, 64), formatV2), cursor, h.next, h.skipped, h.lost, h.unreported, h.deadLetters, h.copyBytes,
		h.revision, uint64(p.MaxAttempts), p.BackoffMS, p.MaxBackoffMS, p.VisibilityMS, bit(h.ordered), uint64(h.createdShards),
		bit(h.draining), uint64(o.known), o.noticedAt, uint64(o.fenced), o.fence, uint64(o.settled), o.checkAt, o.checkDelay, o.rewinds,
		o.holds, o.staleSince, o.stopwatch, uint64(len(h.controls)))
	for _, s := range h.controls {
		b = appendUvarints(b, s.from, s.to)
	}
	return appendReclaims(b, h.reclaims)
}

func decodeHeader(b []byte) (header, error) {
	d := decoder{rest: b[1:]}
	d.uint64() // the cursor
	h := header{
		next: d.uint64(), skipped: d.uint64(), lost: d.uint64(), unreported: d.uint64(), deadLetters: d.uint64(), copyBytes: d.uint64(),
		settings: settings{
			revision: d.uint64(),
			policy: wire.GroupPolicy{
				MaxAttempts: d.uint32(), BackoffMS: d.readAtMost(maxDelayMS), MaxBackoffMS: d.readAtMost(maxDelayMS), VisibilityMS: d.readAtMost(maxDelayMS),
			},
			ordered: d.bool(), createdShards: d.uint32(),
		},
	}
	if len(d.rest) == 0 { // a restore writes only the position and the settings of a group that it restarts
		return h, d.end()
	}
	h.draining = d.bool()
	h.handover = handover{
		known: d.uint32(), noticedAt: d.uint64(), fenced: d.uint32(), fence: d.uint64(), settled: wire.Rank(d.uint64()), checkAt: d.uint64(),
		checkDelay: d.readAtMost(handoverCheckMS), rewinds: d.uint64(), holds: d.uint64(), staleSince: d.uint64(), stopwatch: d.uint64(),
	}
	h.controls, h.reclaims = d.spans(), d.reclaims()
	return h, d.end()
}

// statusBits is the number of low bits that hold the status in a run's state. The next bit marks a run with keys, and
// the flags follow.
const statusBits = 3

// appendPage appends the stored form of a page that has open records and no finished ones.
func appendPage(b []byte, p *page) []byte {
	s := p.summary()
	b = appendUvarints(b, uint64(s.open), uint64(s.waiting), uint64(s.parked), uint64(s.reserved), uint64(s.uncopied), s.due+1)
	for rest, end := p.entries, p.first; len(rest) > 0; {
		e, n := &rest[0], 1
		for n < len(rest) && rest[n].offset == e.offset+uint64(n) && rest[n].delivery == e.delivery && (rest[n].key == 0) == (e.key == 0) {
			n++
		}
		state := uint64(e.status) | bit(e.key != 0)<<statusBits | uint64(e.flags)<<(statusBits+1)
		b = appendUvarints(b, e.offset-end, uint64(n), state, uint64(e.attempts), uint64(e.failures), uint64(e.expiries), uint64(e.limit),
			e.deadline, e.skipped, e.owner.member, e.owner.connection)
		if e.isBlocked() {
			b = appendUvarints(b, uint64(e.awaits))
		}
		if e.key != 0 {
			b = appendUvarints(b, uint64(e.rank))
		}
		for i := 0; i < n && e.key != 0; i++ {
			b = binary.AppendUvarint(binary.BigEndian.AppendUint64(b, rest[i].key), uint64(rest[i].followers))
		}
		end, rest = e.offset+uint64(n), rest[n:]
	}
	return b
}

func (d *decoder) summary() summary {
	count := func() int { return int(d.readAtMost(pageSpan)) }
	return summary{open: count(), waiting: count(), parked: count(), reserved: count(), uncopied: count(), due: d.uint64() - 1}
}

// peekPage returns the offset and flags of a stored page's first record.
func peekPage(first uint64, b []byte) (uint64, flags) {
	d := decoder{rest: b}
	d.summary()
	start, _, state := d.readAtMost(pageSpan), d.uint64(), d.uint64()
	return first + start, flags(state >> (statusBits + 1))
}

// decodePage appends the records of a stored page to entries.
func decodePage(entries []entry, first uint64, b []byte) ([]entry, error) {
	d := decoder{rest: b}
	left := uint64(d.summary().open)
	entries = slices.Grow(entries, int(left))
	for end := uint64(0); left > 0 && !d.failed; {
		start := end + d.readAtMost(pageSpan-end)
		n, state := d.readAtMost(min(left, pageSpan-start)), d.readAtMost(uint64(allFlags+1)<<(statusBits+1)-1)
		e := entry{delivery: delivery{
			status: status(state & (1<<statusBits - 1)), flags: flags(state >> (statusBits + 1)),
			attempts: d.uint32(), failures: d.uint32(), expiries: uint8(d.readAtMost(suspectExpiries)), limit: d.uint32(),
			deadline: d.uint64(), skipped: d.uint64(), owner: owner{d.uint64(), d.uint64()},
		}}
		if e.status >= finished {
			d.fail()
		} else if e.isBlocked() {
			e.awaits = d.uint32()
		}
		keyed := state>>statusBits&1 != 0
		if keyed {
			e.rank = wire.Rank(d.uint64())
		}
		for i := range n {
			if e.offset = first + start + i; keyed {
				if e.key, e.followers = d.fixed64(), d.uint32(); e.key == 0 {
					d.fail()
				}
			}
			entries = append(entries, e)
		}
		left, end = left-n, start+n
	}
	if err := d.end(); err != nil {
		return entries[:0], err
	}
	return entries, nil
}

func (l *deadLetter) encode() []byte {
	return append(appendUvarints(nil, uint64(l.attempts), l.time, l.key), l.reason...)
}

// decodeDeadLetter returns zero fields for a malformed value, so that the dead letter can still be redriven or discarded.
func decodeDeadLetter(b []byte) deadLetter {
	d := decoder{rest: b}
	l := deadLetter{attempts: d.uint32(), time: d.uint64(), key: d.uint64()}
	l.reason = string(d.rest)
	return l
}

// Flags of a stored record.
const (
	recordKeyed = 1 << iota
	recordNull
	recordProducerTime // the producer time follows the flags
	recordNullHeaders  // the mask of null headers follows

	recordFlags = recordKeyed | recordNull | recordProducerTime | recordNullHeaders
)

func encodeRecord(r *stream.Record) []byte {
	flags := bit(r.Keyed)*recordKeyed | bit(r.Null)*recordNull | bit(r.HasProducerTime)*recordProducerTime | bit(r.NullHeaders != 0)*recordNullHeaders
	b := appendUvarints(make([]byte, 0, r.Size()+len(r.Publisher)+32), uint64(r.TimeMicros), flags)
	if r.HasProducerTime {
		b = appendUvarints(b, uint64(r.ProducerTime))
	}
	if r.NullHeaders != 0 {
		b = appendUvarints(b, r.NullHeaders)
	}
	for _, field := range [...][]byte{r.Publisher, r.Key, r.Headers} {
		b = shardstate.AppendField(b, field)
	}
	return append(b, r.Payload...)
}

// decodeRecord returns a record that aliases b.
func decodeRecord(offset uint64, b []byte) (*stream.Record, error) {
	d, r := decoder{rest: b}, &stream.Record{Offset: offset}
	r.TimeMicros = int64(d.uint64())
	flags := d.uint64()
	r.Keyed, r.Null, r.HasProducerTime = flags&recordKeyed != 0, flags&recordNull != 0, flags&recordProducerTime != 0
	if r.HasProducerTime {
		r.ProducerTime = int64(d.uint64())
	}
	if flags&recordNullHeaders != 0 {
		r.NullHeaders = d.uint64()
	}
	r.Publisher, r.Key, r.Headers = d.field(), d.field(), d.field()
	if r.Payload = d.rest; d.failed || flags&^recordFlags != 0 {
		return nil, errCorrupt
	}
	return r, nil
}
