package client

import (
	"encoding/binary"
	"errors"
	"fmt"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client/internal/framebuf"
	"felix.dev/felix/internal/transport/framezip"
)

// decoder converts the frames of a subscription's event streams to events. It rejects duplicate offsets and reports
// gaps. It does no I/O.
type decoder struct {
	id uint64 // the subscription ID of the current event stream
	// expected is the offset that the next batch should start at, if hasExpected is set. It is preserved when the
	// subscription resumes.
	expected    uint64
	hasExpected bool
	// initialGap is added to the Gap of the first event. OnGap has already reported it.
	initialGap uint64
	// purgedBefore makes the next skipped offsets a gap if they start below it, because tombstones have expired there.
	purgedBefore uint64
	// rounds is set if a position notice ends a round. The notice sets roundEnded, which stops decoding until it is cleared.
	rounds, roundEnded bool
	recovery           recoveryWatch
	// recent identifies the first record of the last batch.
	recent fingerprint

	// rest contains the remaining records of a partly decoded frame. It aliases either the frame buffer or d.expanded.
	rest      []byte
	remaining uint32
	// next is the event for the first record of d.rest, without its payload.
	next Event
	// expanded is the decompressed payload of the last compressed frame.
	expanded []byte

	includeMetadata bool                 // whether to populate Event.Metadata
	meta            wire.Metadata        // the metadata of the current frame
	attributes      wire.AttributeReader // reads meta; positioned at the first record of rest
}

// streamEnd describes the last frame of an event stream, or the end of an epoch.
type streamEnd struct {
	// seal is set if only an epoch has ended. The event stream then continues.
	seal       *wire.ShardSealed
	lagged     bool
	resumeFrom uint64
	// addr is the shard's new leader, or empty if the broker did not report one.
	addr string
}

// decode appends events to dst. It stops when dst reaches the limit, no complete frame is buffered, or the next frame
// ends the event stream. It consumes that frame only if dst is empty. It calls gap for each range of missed offsets.
func (d *decoder) decode(dst []Event, f *framebuf.Buffer, limit int, gap func(from, to uint64)) ([]Event, *streamEnd, error) {
	for {
		dst = d.appendEvents(dst, limit)
		if len(dst) >= limit || d.roundEnded {
			return dst, nil, nil
		}
		h, payload, ok, err := f.Peek()
		// Stop before a compressed frame if dst has events, because decompressing overwrites d.expanded, which they may
		// alias.
		if err != nil || !ok || h.Flags == framezip.Flags && len(dst) > 0 {
			return dst, nil, eventError(err)
		}
		if h.Flags == 0 {
			var end *streamEnd
			if end, err = d.decodeJSON(payload, gap); end != nil && len(dst) > 0 {
				return dst, nil, nil
			}
			if end != nil {
				f.Consume(h)
				return dst, end, nil
			}
		} else {
			err = d.decodeBinary(h.Flags, payload, gap)
		}
		if err != nil {
			return dst, nil, eventError(err)
		}
		f.Consume(h)
	}
}

func eventError(err error) error {
	if err == nil {
		return nil
	}
	return &ProtocolError{Where: whereEvent, Err: err}
}

// appendEvents moves records from d.rest to dst, up to the limit. They were validated when the frame was decoded.
func (d *decoder) appendEvents(dst []Event, limit int) []Event {
	for d.remaining > 0 && len(dst) < limit {
		n := 4 + int(binary.BigEndian.Uint32(d.rest))
		e := d.next
		e.Payload = d.rest[4:n:n]
		if d.includeMetadata {
			e.Metadata = NewMetadata(d.attributes.Next())
		}
		dst = append(dst, e)
		d.rest = d.rest[n:]
		d.remaining--
		d.next = Event{Offset: e.Offset + 1, HasOffset: e.HasOffset}
	}
	if d.remaining == 0 {
		d.endFrame()
	}
	return dst
}

func (d *decoder) endFrame() {
	d.rest, d.remaining = nil, 0
	if d.includeMetadata {
		d.meta, d.attributes = nil, wire.AttributeReader{}
	}
}

func (d *decoder) decodeBinary(flags wire.Flags, payload []byte, gap func(from, to uint64)) error {
	if flags == framezip.Flags {
		var err error
		if flags, payload, err = framezip.Expand(d.expanded, payload); err != nil {
			return err
		}
		if cap(payload) <= 2*framebuf.RetainedSize {
			d.expanded = payload
		}
	}
	e, err := wire.DecodeEvents(flags, payload)
	if err != nil {
		return err
	}
	if e.HasTimes {
		return errors.New("event frame has timestamps, which were not negotiated")
	}
	if e.Legacy && e.SubscriptionID != d.id {
		return fmt.Errorf("events of subscription %d on the stream of subscription %d", e.SubscriptionID, d.id)
	}
	return d.beginBatch(e.Records, e.Base, e.HasOffsets, e.Skipped, gap)
}

// beginBatch validates a batch's offsets, reports any gap, and stores the batch's records in d.rest.
func (d *decoder) beginBatch(r wire.Records, base uint64, hasOffsets bool, skipped uint64, gap func(from, to uint64)) error {
	next := Event{Offset: base, HasOffset: hasOffsets, Skipped: skipped}
	switch {
	case !hasOffsets:
		if d.hasExpected {
			return fmt.Errorf("expected offset %d, got events without offsets", d.expected)
		}
	case d.hasExpected && base < d.expected:
		return fmt.Errorf("duplicate offset %d, expected %d", base, d.expected)
	case d.hasExpected:
		// The offsets between d.expected and base were either control records (skipped) or lost. skipped can exceed
		// base-d.expected if the subscription started inside a run of control records.
		next.Gap = base - d.expected - min(skipped, base-d.expected)
		if d.expected < min(base, d.purgedBefore) {
			next.Gap, next.Skipped, d.purgedBefore = base-d.expected, 0, 0
		}
		if d.recovery.passes(d.expected, base) {
			next.Gap, next.Skipped = base-d.expected, 0
		}
		if next.Gap > 0 {
			gap(d.expected, d.expected+next.Gap)
		}
	}
	next.Gap, d.initialGap = next.Gap+d.initialGap, 0
	if r.Count == 0 { // a position notice has no event to carry the gap
		d.initialGap, d.roundEnded = next.Gap, d.rounds
	} else {
		d.recent = fingerprintOf(base, r.Bytes[4:][:binary.BigEndian.Uint32(r.Bytes)])
	}
	if hasOffsets {
		d.hasExpected, d.expected = true, base+uint64(r.Count)
	}
	d.rest, d.remaining, d.next = r.Bytes, r.Count, next
	if d.includeMetadata {
		d.meta, d.attributes = r.Meta, r.Meta.Reader(0)
	}
	return nil
}

// decodeJSON decodes a JSON frame, which either contains legacy events or ends the stream. A frame that ends the stream
// leaves the decoder unchanged.
func (d *decoder) decodeJSON(payload []byte, gap func(from, to uint64)) (*streamEnd, error) {
	m, err := wire.DecodeMessage(payload)
	if err != nil {
		return nil, err
	}
	switch m := m.(type) {
	case *wire.EventJSON:
		return nil, d.beginBatch(wire.RecordsOf(m.Payload), deref(m.Offset), m.Offset != nil, 0, gap)
	case *wire.EventBatchJSON:
		return nil, d.beginBatch(m.Records, deref(m.BaseOffset), m.BaseOffset != nil, 0, gap)
	case *wire.SubscriptionLagged:
		if m.SubscriptionID != d.id {
			return nil, fmt.Errorf("end of subscription %d on the stream of subscription %d", m.SubscriptionID, d.id)
		}
		return &streamEnd{lagged: true, resumeFrom: m.ResumeFrom}, nil
	case *wire.ShardSealed:
		return &streamEnd{seal: m}, nil
	case *wire.ShardMoved:
		if m.SubscriptionID != d.id {
			return nil, fmt.Errorf("end of subscription %d on the stream of subscription %d", m.SubscriptionID, d.id)
		}
		return &streamEnd{addr: m.Addr, resumeFrom: deref(m.ResumeFrom)}, nil
	}
	return nil, fmt.Errorf("unexpected message %q on an event stream", m.MessageType())
}

func deref(v *uint64) uint64 {
	if v == nil {
		return 0
	}
	return *v
}

// decodeFrames is like decode, but does not split frames into events.
func (d *decoder) decodeFrames(dst []Frame, f *framebuf.Buffer, gap func(from, to uint64)) ([]Frame, *streamEnd, error) {
	for len(dst) < maxFrames && !d.roundEnded {
		h, payload, ok, err := f.Peek()
		// Stop before a compressed frame if dst has frames, because decompressing overwrites d.expanded, which they may
		// alias.
		if err != nil || !ok || h.Flags == framezip.Flags && len(dst) > 0 {
			return dst, nil, eventError(err)
		}
		var end *streamEnd
		if h.Flags == 0 {
			if end, err = d.decodeJSON(payload, gap); end != nil && len(dst) > 0 {
				return dst, nil, nil
			}
		} else {
			err = d.decodeBinary(h.Flags, payload, gap)
		}
		if err != nil {
			return dst, nil, eventError(err)
		}
		f.Consume(h)
		if end != nil {
			return dst, end, nil
		}
		if d.remaining > 0 || d.roundEnded {
			if !d.next.HasOffset {
				return dst, nil, errNoOffsets
			}
			dst = append(dst, Frame{
				Base: d.next.Offset, Records: wire.Records{Count: d.remaining, Bytes: d.rest, Meta: d.meta}, Skipped: d.next.Skipped, Gap: d.next.Gap,
			})
			d.initialGap = 0
			d.endFrame()
		}
	}
	return dst, nil, nil
}
