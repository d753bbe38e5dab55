package stream

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

func numbered(id uint64, epoch uint16, first uint32, count int, s wire.Sequencing) Batch {
	return Batch{Records: records(make([]string, count)...).WithSequencing(s), HasProducer: true, Producer: id, Sequence: wire.PackRecordSequence(epoch, first)}
}

func outcomeOf(r Result) string {
	if e, ok := errors.AsType[*RefusedError](r.Err); ok {
		return string(e.Reason)
	}
	return fmt.Sprint(r.Offset, r.Err)
}

func TestRecordSequenceRule(t *testing.T) {
	const last = wire.MaxRecordSequence
	for _, l := range []*fakeLog{nil, {auto: true}} {
		s := openShard(t, Config{}, l)
		for _, step := range []struct {
			name  string
			epoch uint16
			first uint32
			count int
			want  string
		}{
			{"an unknown producer starts anywhere", 1, last - 2, 2, "0 <nil>"},
			{"a batch crosses 2^31", 1, last, 3, "2 <nil>"},
			{"a repeat across the wrap", 1, last, 3, "2 <nil>"},
			{"the sequence continues after the wrap", 1, 2, 1, "5 <nil>"},
			{"a gap", 1, 4, 1, "sequence_gap"},
			{"an overlap", 1, 2, 2, "sequence_gap"},
			{"before the first stored record", 1, last - 3, 1, "sequence_gap"},
			{"fourth", 1, 3, 1, "6 <nil>"},
			{"fifth", 1, 4, 1, "7 <nil>"},
			{"the oldest of five", 1, last - 2, 2, "0 <nil>"},
			{"sixth", 1, 5, 1, "8 <nil>"},
			{"an older repeat is not out of order", 1, last - 2, 2, "sequence_expired"},
			{"an older epoch", 0, 6, 1, "stale_epoch"},
			{"a new epoch that does not start at 0", 2, 6, 1, "sequence_gap"},
			{"a new epoch", 2, 0, 1, "9 <nil>"},
			{"the previous epoch", 1, 5, 1, "stale_epoch"},
		} {
			b := numbered(7, step.epoch, step.first, step.count, wire.RecordSequence)
			if got := outcomeOf(<-send(s, Publish{Records: b.Records, HasProducer: true, Producer: 7, Sequence: b.Sequence})); got != step.want {
				t.Errorf("%s: got %s, want %s", step.name, got, step.want)
			}
		}
		if got := outcomeOf(<-idempotent(s, 7, 0, "native")); got != "10 <nil>" {
			t.Errorf("a producer of the other rule with the same ID: %s", got)
		}
	}
}

// sequenceModel remembers every batch of one producer, with sequence numbers that do not wrap.
type sequenceModel struct {
	epoch   uint16
	batches []modelBatch
}

type modelBatch struct{ first, count, offset uint64 }

func (m *sequenceModel) next() uint64 {
	last := m.batches[len(m.batches)-1]
	return last.first + last.count
}

// publish returns the outcome of b, or "" after it has stored b.
func (m *sequenceModel) publish(epoch uint16, b modelBatch, pipelined bool) string {
	known := len(m.batches) > 0
	switch {
	case !known && pipelined:
		return string(UnknownProducer)
	case !known, epoch > m.epoch && b.first&wire.MaxRecordSequence == 0:
		m.epoch, m.batches = epoch, nil
	case epoch < m.epoch:
		return string(StaleEpoch)
	case epoch > m.epoch:
		return string(SequenceGap)
	case b.first != m.next():
		for _, old := range m.batches[max(len(m.batches)-5, 0):] {
			if old.first == b.first && old.count == b.count {
				return outcomeOf(Result{Offset: old.offset})
			}
		}
		if b.first >= m.batches[0].first && b.first+b.count <= m.next() {
			return string(SequenceExpired)
		}
		return string(SequenceGap)
	}
	m.batches = append(m.batches, b)
	return ""
}

// A replica follows the model in write groups of any size. Its snapshot, and a replay of its log that reports records
// twice, have the same state.
func TestRecordSequencesMatchAModel(t *testing.T) {
	const wrap = wire.MaxRecordSequence + 1
	for seed := range uint64(60) {
		rng, l := rand.New(rand.NewPCG(seed, 1)), newReplicaLog(0)
		s := openReplica(t, Config{}, l, ReplicaState{}, nil)
		var models [3]sequenceModel
		var offset uint64
		for range 40 {
			var batches []Batch
			var want []string
			for range 1 + rng.IntN(6) {
				id := rng.IntN(len(models))
				m := &models[id]
				epoch, b := max(m.epoch, 1), modelBatch{first: wrap - rng.Uint64N(20), count: 1 + rng.Uint64N(3)}
				switch choice := rng.IntN(30); {
				case len(m.batches) == 0:
				case choice < 15:
					b.first = m.next()
				case choice < 22:
					b = m.batches[max(len(m.batches)-1-rng.IntN(8), 0)]
				case choice < 27:
					b.first = m.next() + 4 - rng.Uint64N(12)
				default:
					epoch, b.first = epoch+1-2*uint16(rng.IntN(2)), wrap+rng.Uint64N(2)
				}
				sequencing := []wire.Sequencing{wire.RecordSequence, wire.PipelinedRecordSequence}[rng.IntN(2)]
				b.offset = offset
				outcome := m.publish(epoch, b, sequencing == wire.PipelinedRecordSequence)
				if outcome == "" {
					outcome, offset = outcomeOf(Result{Offset: offset}), offset+b.count
				}
				batches, want = append(batches, numbered(uint64(id), epoch, uint32(b.first%wrap), int(b.count), sequencing)), append(want, outcome)
			}
			for i, r := range apply(t, s, 1, batches...) {
				if got := outcomeOf(r); got != want[i] {
					t.Fatalf("seed %d, sequence %x: got %s, want %s", seed, batches[i].Sequence, got, want[i])
				}
			}
			if rng.IntN(4) == 0 {
				testkit.Must(t, s.Restore(s.State()))
			}
		}
		replayed := NewProducerState()
		for _, r := range slices.Concat(l.records[:len(l.records)/2], l.records) {
			replayed.Replay(r)
		}
		if !bytes.Equal(replayed.Snapshot(), s.State().Producers) || s.Mark() != offset {
			t.Fatalf("seed %d: the log yields other producers than the snapshot, or ends at %d instead of %d", seed, s.Mark(), offset)
		}
	}
}

func TestLeastRecentRecordProducerIsEvicted(t *testing.T) {
	rs := recordProducers{}
	for id := range uint64(maxProducers) {
		rs.add(id, 0, batchInfo{offset: id, count: 1})
	}
	rs.add(0, 1, batchInfo{offset: maxProducers, count: 1})
	rs.add(maxProducers, 0, batchInfo{offset: maxProducers + 1, count: 1})
	if len(rs) != maxProducers || rs[0].n != 2 || rs[1].n != 0 {
		t.Errorf("%d producers; the first two are %+v and %+v", len(rs), rs[0], rs[1])
	}
}

func FuzzProducerSnapshot(f *testing.F) {
	ps := newProducers()
	ps.record(1, 0, batchInfo{1, 2, 3})
	f.Add(ps.snapshot())
	ps.recordNumbered(1, wire.PackRecordSequence(2, 3), batchInfo{offset: 4, count: 5})
	f.Add(ps.snapshot())
	ps.cut(producerCutoff{Producers: 2})
	ps.record(2, 0, batchInfo{9, 2, 3})
	f.Add(ps.snapshot())
	f.Fuzz(func(t *testing.T, b []byte) {
		first, second := newProducers(), newProducers()
		if first.restore(b) != nil {
			return
		}
		if err := second.restore(first.snapshot()); err != nil || !bytes.Equal(first.snapshot(), second.snapshot()) {
			t.Fatalf("the state changed: %v", err)
		}
	})
}
