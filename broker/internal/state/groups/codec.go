package groups

import (
	"encoding/binary"
	"errors"
	"slices"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/base/codec"
	"felix.dev/felix/internal/format/groupformat"
)

var errCorrupt = errors.New("groups: the stored state is corrupt")

func bit(set bool) uint64 {
	if set {
		return 1
	}
	return 0
}

func appendReclaims(b []byte, reclaims []owner) []byte {
	b = codec.AppendUvarints(b, uint64(len(reclaims)))
	for _, o := range reclaims {
		b = codec.AppendUvarints(b, o.member, o.connection)
	}
	return b
}

func readReclaims(d *codec.Decoder) (reclaims []owner) {
	for range d.AtMost(maxReclaims) {
		reclaims = append(reclaims, owner{d.Uvarint(), d.Uvarint()})
	}
	return reclaims
}

func readSpans(d *codec.Decoder) (spans []span) {
	for range d.AtMost(maxControlSpans) {
		spans = append(spans, span{d.Uvarint(), d.Uvarint()})
	}
	return spans
}

// encode returns the stored header. The cursor is stored for backups, which do not decode pages.
func (h *header) encode(cursor uint64) []byte {
	p, o, controls, horizon := &h.policy, &h.handover, h.storedControls(cursor), h.horizon
	if horizon == unreadHorizon {
		horizon = 0
	}
	b := codec.AppendUvarints(append(make([]byte, 0, 64), groupformat.V2), cursor, h.next, h.skipped, h.lost, h.unreported, h.deadLetters, h.copyBytes,
		h.revision, uint64(p.MaxAttempts), p.BackoffMS, p.MaxBackoffMS, p.VisibilityMS, bit(h.ordered), uint64(h.createdShards),
		bit(h.draining), uint64(o.known), o.noticedAt, uint64(o.fenced), o.fence, uint64(o.settled), o.checkAt, o.checkDelay, o.rewinds,
		o.holds, o.staleSince, o.stopwatch, uint64(len(controls)))
	for _, s := range controls {
		b = codec.AppendUvarints(b, s.from, s.to)
	}
	if b = appendReclaims(b, h.reclaims); horizon > cursor { // implies compaction, and therefore format version 8
		b = codec.AppendUvarints(b, horizon)
	}
	return b
}

func decodeHeader(b []byte) (header, error) {
	d := codec.Decoder{Rest: b[1:]}
	d.Uvarint() // the cursor
	h := header{
		next: d.Uvarint(), skipped: d.Uvarint(), lost: d.Uvarint(), unreported: d.Uvarint(), deadLetters: d.Uvarint(), copyBytes: d.Uvarint(),
		settings: settings{
			revision: d.Uvarint(),
			policy: wire.GroupPolicy{
				MaxAttempts: d.Uvarint32(), BackoffMS: d.AtMost(maxDelayMS), MaxBackoffMS: d.AtMost(maxDelayMS), VisibilityMS: d.AtMost(maxDelayMS),
			},
			ordered: d.Bool(), createdShards: d.Uvarint32(),
		},
	}
	if len(d.Rest) == 0 { // a restore writes only the position and the settings of a group that it restarts
		return h, d.End(errCorrupt)
	}
	h.draining = d.Bool()
	h.handover = handover{
		known: d.Uvarint32(), noticedAt: d.Uvarint(), fenced: d.Uvarint32(), fence: d.Uvarint(), settled: wire.Rank(d.Uvarint()), checkAt: d.Uvarint(),
		checkDelay: d.AtMost(handoverCheckMS), rewinds: d.Uvarint(), holds: d.Uvarint(), staleSince: d.Uvarint(), stopwatch: d.Uvarint(),
	}
	spans := readSpans(&d)
	h.reclaims = readReclaims(&d)
	if len(d.Rest) > 0 {
		h.horizon = d.Uvarint()
	}
	h.loadControls(spans)
	return h, d.End(errCorrupt)
}

// statusBits is the number of low bits that hold the status in a run's state. The next bit marks a run with keys, and
// the flags follow.
const statusBits = 3

// appendPage appends the stored form of a page that has open records and no finished ones.
func appendPage(b []byte, p *page) []byte {
	s := p.summary()
	b = codec.AppendUvarints(b, uint64(s.open), uint64(s.waiting), uint64(s.parked), uint64(s.reserved), uint64(s.uncopied), s.due+1)
	for rest, end := p.entries, p.first; len(rest) > 0; {
		e, n := &rest[0], 1
		for n < len(rest) && rest[n].offset == e.offset+uint64(n) && rest[n].delivery == e.delivery && (rest[n].key == 0) == (e.key == 0) {
			n++
		}
		state := uint64(e.status) | bit(e.key != 0)<<statusBits | uint64(e.flags)<<(statusBits+1)
		b = codec.AppendUvarints(b, e.offset-end, uint64(n), state, uint64(e.attempts), uint64(e.failures), uint64(e.expiries), uint64(e.limit),
			e.deadline, e.skipped, e.owner.member, e.owner.connection)
		if e.isBlocked() {
			b = codec.AppendUvarints(b, uint64(e.awaits))
		}
		if e.key != 0 {
			b = codec.AppendUvarints(b, uint64(e.rank))
		}
		for i := 0; i < n && e.key != 0; i++ {
			b = binary.AppendUvarint(binary.BigEndian.AppendUint64(b, rest[i].key), uint64(rest[i].followers))
		}
		end, rest = e.offset+uint64(n), rest[n:]
	}
	return b
}

func readSummary(d *codec.Decoder) summary {
	count := func() int { return int(d.AtMost(pageSpan)) }
	return summary{open: count(), waiting: count(), parked: count(), reserved: count(), uncopied: count(), due: d.Uvarint() - 1}
}

// peekPage returns the offset and flags of a stored page's first record.
func peekPage(first uint64, b []byte) (uint64, flags) {
	d := codec.Decoder{Rest: b}
	readSummary(&d)
	start, _, state := d.AtMost(pageSpan), d.Uvarint(), d.Uvarint()
	return first + start, flags(state >> (statusBits + 1))
}

// decodePage appends the records of a stored page to entries.
func decodePage(entries []entry, first uint64, b []byte) ([]entry, error) {
	d := codec.Decoder{Rest: b}
	left := uint64(readSummary(&d).open)
	entries = slices.Grow(entries, int(left))
	for end := uint64(0); left > 0 && !d.Failed; {
		start := end + d.AtMost(pageSpan-end)
		n, state := d.AtMost(min(left, pageSpan-start)), d.AtMost(uint64(allFlags+1)<<(statusBits+1)-1)
		e := entry{delivery: delivery{
			status: status(state & (1<<statusBits - 1)), flags: flags(state >> (statusBits + 1)),
			attempts: d.Uvarint32(), failures: d.Uvarint32(), expiries: uint8(d.AtMost(suspectExpiries)), limit: d.Uvarint32(),
			deadline: d.Uvarint(), skipped: d.Uvarint(), owner: owner{d.Uvarint(), d.Uvarint()},
		}}
		if e.status >= finished {
			d.Fail()
		} else if e.isBlocked() {
			e.awaits = d.Uvarint32()
		}
		keyed := state>>statusBits&1 != 0
		if keyed {
			e.rank = wire.Rank(d.Uvarint())
		}
		for i := range n {
			if e.offset = first + start + i; keyed {
				if e.key, e.followers = d.Fixed64(), d.Uvarint32(); e.key == 0 {
					d.Fail()
				}
			}
			entries = append(entries, e)
		}
		left, end = left-n, start+n
	}
	if err := d.End(errCorrupt); err != nil {
		return entries[:0], err
	}
	return entries, nil
}

func (l *deadLetter) encode() []byte {
	return groupformat.EncodeDeadLetter(l.attempts, l.time, l.key, l.reason)
}

// decodeDeadLetter returns zero fields for a malformed value, so that the dead letter can still be redriven or discarded.
func decodeDeadLetter(b []byte) deadLetter {
	d := codec.Decoder{Rest: b}
	l := deadLetter{attempts: d.Uvarint32(), time: d.Uvarint(), key: d.Uvarint()}
	l.reason = string(d.Rest)
	return l
}

func encodeRecord(r *stream.Record) []byte {
	flags := bit(r.Keyed)*groupformat.RecordKeyed | bit(r.Null)*groupformat.RecordNull |
		bit(r.HasProducerTime)*groupformat.RecordProducerTime | bit(r.NullHeaders != 0)*groupformat.RecordNullHeaders
	b := codec.AppendUvarints(make([]byte, 0, r.Size()+len(r.Publisher)+32), uint64(r.TimeMicros), flags)
	if r.HasProducerTime {
		b = codec.AppendUvarints(b, uint64(r.ProducerTime))
	}
	if r.NullHeaders != 0 {
		b = codec.AppendUvarints(b, r.NullHeaders)
	}
	for _, field := range [...][]byte{r.Publisher, r.Key, r.Headers} {
		b = codec.AppendField(b, field)
	}
	return append(b, r.Payload...)
}

// decodeRecord returns a record that aliases b.
func decodeRecord(offset uint64, b []byte) (*stream.Record, error) {
	d, r := codec.Decoder{Rest: b}, &stream.Record{Offset: offset}
	r.TimeMicros = int64(d.Uvarint())
	flags := d.Uvarint()
	r.Keyed, r.Null, r.HasProducerTime = flags&groupformat.RecordKeyed != 0, flags&groupformat.RecordNull != 0, flags&groupformat.RecordProducerTime != 0
	if r.HasProducerTime {
		r.ProducerTime = int64(d.Uvarint())
	}
	if flags&groupformat.RecordNullHeaders != 0 {
		r.NullHeaders = d.Uvarint()
	}
	r.Publisher, r.Key, r.Headers = d.Field(), d.Field(), d.Field()
	if r.Payload = d.Rest; d.Failed || flags&^groupformat.RecordFlags != 0 {
		return nil, errCorrupt
	}
	return r, nil
}
