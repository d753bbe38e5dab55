package stream

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/wire"
)

const (
	// dedupWindow is how many batches per producer are remembered. Retrying an older one fails with SequenceExpired.
	dedupWindow = 64
	// maxProducers limits the producers that a shard tracks. A new producer beyond the limit evicts the least recently
	// active one, whose next batch then fails with UnknownProducer.
	maxProducers = 4096

	// A snapshot has version 2 only if there are producers with record sequences.
	producersVersion, recordProducersVersion = 1, 2
)

var errProducersState = errors.New("stream: idempotent producers: state cannot be read")

// batchInfo identifies a written idempotent batch.
type batchInfo struct {
	offset uint64
	count  uint32
	digest uint64
}

func (b batchInfo) end() uint64 { return b.offset + uint64(b.count) }

// producer is the state of one idempotent producer in a shard. next is the expected sequence number. batches lists the
// latest batches, oldest first, so that batches[i] has the sequence number next-len(batches)+i.
type producer struct {
	next       uint64
	batches    []batchInfo
	lastOffset uint64 // offset of the latest batch, which orders producers for eviction
}

// producers deduplicates idempotent batches. It has no lock: only the appender changes it after log recovery, and
// durableShard.appendMu excludes the snapshots that segment rolls take.
type producers struct {
	byID    map[uint64]*producer
	records recordProducers // nil until the first batch with a record sequence
	pending []pendingBatch  // batches of the current write group, which are not in the log yet
	version uint64          // incremented when a batch is recorded in byID or records
}

type pendingBatch struct {
	id, sequence uint64
	info         batchInfo
	byRecord     bool // whether sequence is a record sequence
}

func newProducers() *producers { return &producers{byID: make(map[uint64]*producer)} }

func digestOf(r wire.Records) uint64 { return xxhash.Sum64(r.Bytes) ^ uint64(r.Count)<<32 }

// identify sets the fields by which an idempotent publish is compared with earlier batches.
func (p *Publish) identify() {
	if p.sequencing = p.Records.Meta.Sequencing(); p.sequencing == wire.BatchSequence {
		p.digest = digestOf(p.Records)
	}
}

// check returns the original batch if p is a duplicate, an error if p must be rejected, and neither if p is new.
func (ps *producers) check(p *Publish) (*batchInfo, error) {
	if p.sequencing != wire.BatchSequence {
		state := ps.records[p.Producer]
		for i := range ps.pending {
			if pending := &ps.pending[i]; pending.byRecord && pending.id == p.Producer {
				state.add(pending.sequence, pending.info)
			}
		}
		return state.check(p.Sequence, p.Records.Count, p.sequencing == wire.PipelinedRecordSequence)
	}
	for i := len(ps.pending) - 1; i >= 0; i-- {
		pending := &ps.pending[i]
		if pending.id != p.Producer || pending.byRecord {
			continue
		}
		if p.Sequence == pending.sequence {
			return pending.info.checkDuplicate(p)
		}
		if p.Sequence == pending.sequence+1 {
			return nil, nil
		}
		if p.Sequence > pending.sequence {
			return nil, &RefusedError{Reason: SequenceGap, Expected: pending.sequence + 1}
		}
	}
	known := ps.byID[p.Producer]
	if known == nil {
		if p.Sequence != 0 {
			return nil, &RefusedError{Reason: UnknownProducer}
		}
		return nil, nil
	}
	switch behind := known.next - p.Sequence; {
	case p.Sequence == known.next:
		return nil, nil
	case p.Sequence > known.next:
		return nil, &RefusedError{Reason: SequenceGap, Expected: known.next}
	case behind > uint64(len(known.batches)):
		return nil, &RefusedError{Reason: SequenceExpired}
	default:
		return known.batches[uint64(len(known.batches))-behind].checkDuplicate(p)
	}
}

func (b *batchInfo) checkDuplicate(p *Publish) (*batchInfo, error) {
	if b.digest != p.digest || b.count != p.Records.Count {
		return nil, &RefusedError{Reason: SequenceReused, Offset: b.offset}
	}
	return b, nil
}

// addPending records a batch of the current write group. commitPending or discardPending must follow.
func (ps *producers) addPending(p *Publish) {
	ps.pending = append(ps.pending, pendingBatch{p.Producer, p.Sequence, batchInfo{p.offset, p.Records.Count, p.digest}, p.sequencing != wire.BatchSequence})
}

func (ps *producers) commitPending() {
	for _, pending := range ps.pending {
		if pending.byRecord {
			ps.recordNumbered(pending.id, pending.sequence, pending.info)
		} else {
			ps.record(pending.id, pending.sequence, pending.info)
		}
	}
	ps.pending = ps.pending[:0]
}

func (ps *producers) discardPending() { ps.pending = ps.pending[:0] }

// record adds a batch to the state. It is idempotent, because recovery can report a batch twice.
func (ps *producers) record(id, sequence uint64, b batchInfo) {
	state := ps.byID[id]
	if state == nil {
		if len(ps.byID) >= maxProducers {
			ps.evict()
		}
		state = &producer{next: sequence}
		ps.byID[id] = state
	}
	if sequence < state.next {
		return
	}
	ps.version++
	if sequence > state.next { // the batches before this sequence number are no longer in the log, so restart the window
		state.batches = state.batches[:0]
	}
	if len(state.batches) == dedupWindow {
		state.batches = append(state.batches[:0], state.batches[1:]...)
	}
	state.batches = append(state.batches, b)
	state.next = sequence + 1
	state.lastOffset = b.offset
}

// recordNumbered is like record, for a batch with a record sequence.
func (ps *producers) recordNumbered(id, sequence uint64, b batchInfo) {
	if ps.records == nil {
		ps.records = make(recordProducers)
	}
	ps.version++
	ps.records.add(id, sequence, b)
}

func (ps *producers) replay(r seglog.Record) {
	if !r.HasProducer {
		return
	}
	records, err := wire.FrameRecords(r.Frame)
	if err != nil {
		return
	}
	if records.Meta.Sequencing() != wire.BatchSequence {
		ps.recordNumbered(r.Producer, r.Sequence, batchInfo{offset: r.Base, count: r.Count})
		return
	}
	ps.record(r.Producer, r.Sequence, batchInfo{r.Base, r.Count, digestOf(records)})
}

func (ps *producers) evict() {
	var victim uint64
	oldest := ^uint64(0)
	for id, state := range ps.byID {
		if state.lastOffset < oldest {
			oldest, victim = state.lastOffset, id
		}
	}
	delete(ps.byID, victim)
}

// snapshot encodes the state deterministically, without the pending batches.
func (ps *producers) snapshot() []byte {
	b := binary.LittleEndian.AppendUint32([]byte{producersVersion}, uint32(len(ps.byID)))
	for _, id := range slices.Sorted(maps.Keys(ps.byID)) {
		state := ps.byID[id]
		b = binary.LittleEndian.AppendUint64(b, id)
		b = binary.LittleEndian.AppendUint64(b, state.next)
		b = append(b, byte(len(state.batches)))
		for _, m := range state.batches {
			b = binary.LittleEndian.AppendUint64(b, m.offset)
			b = binary.LittleEndian.AppendUint32(b, m.count)
			b = binary.LittleEndian.AppendUint64(b, m.digest)
		}
	}
	if len(ps.records) > 0 {
		b[0] = recordProducersVersion
		b = ps.records.appendSnapshot(b)
	}
	return b
}

func (ps *producers) restore(b []byte) error {
	const entry, batch = 17, 20
	if len(b) < 5 || b[0] != producersVersion && b[0] != recordProducersVersion {
		return fmt.Errorf("%w: no header of version %d or %d", errProducersState, producersVersion, recordProducersVersion)
	}
	version, n := b[0], binary.LittleEndian.Uint32(b[1:])
	b = b[5:]
	byID := make(map[uint64]*producer, min(n, maxProducers))
	for range n {
		if len(b) < entry {
			return fmt.Errorf("%w: truncated", errProducersState)
		}
		id, state := binary.LittleEndian.Uint64(b), &producer{next: binary.LittleEndian.Uint64(b[8:])}
		count := int(b[16])
		b = b[entry:]
		if len(b) < count*batch || count > dedupWindow {
			return fmt.Errorf("%w: truncated", errProducersState)
		}
		for range count {
			m := batchInfo{binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint32(b[8:]), binary.LittleEndian.Uint64(b[12:])}
			state.batches = append(state.batches, m)
			state.lastOffset = m.offset
			b = b[batch:]
		}
		byID[id] = state
	}
	var records recordProducers
	if version == recordProducersVersion {
		var err error
		if records, err = parseRecordProducers(b); err != nil {
			return err
		}
	}
	ps.byID, ps.records = byID, records
	return nil
}
