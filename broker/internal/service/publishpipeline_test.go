package service

import (
	"errors"
	"testing"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

func TestBatchCannotOvertakeItsProducersRejectedFirstBatch(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		var l Pipeline
		begin := func(first int32, want wire.Sequencing) SequencedBatch {
			t.Helper()
			b, p := SequencedBatch{Producer: 7, ProducerEpoch: 2, First: first}, &Publish{}
			p.Records = wire.RecordsOf(nil)
			if l.Begin(p, b); p.Records.Meta.Sequencing() != want || p.Sequence != wire.PackRecordSequence(2, uint32(first)) {
				t.Fatalf("batch %d has sequencing %d and sequence %x, want sequencing %d", first, p.Records.Meta.Sequencing(), p.Sequence, want)
			}
			return b
		}
		const first, behind, last = wire.RecordSequence, wire.PipelinedRecordSequence, wire.MaxRecordSequence
		unknown := &stream.RefusedError{Reason: stream.UnknownProducer}

		a, b := begin(last, first), begin(0, behind)
		l.End(b, unknown) // outcomes can arrive in any order
		l.End(a, errors.New("overloaded"))
		l.End(begin(1, behind), unknown) // sent before the producer learned of the rejection
		a, b = begin(last, first), begin(0, behind)
		l.End(a, nil)
		l.End(b, nil)
		if len(l.producers) != 0 {
			t.Errorf("an idle producer is remembered: %v", l.producers)
		}

		l.Refuse(SequencedBatch{Producer: 7, ProducerEpoch: 2, First: 1})
		l.End(begin(2, behind), unknown)
		time.Sleep(resendWait) // the producer has abandoned the batch
		l.End(begin(2, first), nil)
	})
}
