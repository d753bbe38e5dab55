package client

import (
	"testing"
	"time"

	"felix.dev/felix/broker/wire"
)

// A broker without pin_shards sends consecutive batches to different shards, so a rejection can overtake the
// acknowledgement of an earlier batch.
func TestUnknownProducerWaitsForEarlierBatches(t *testing.T) {
	cfg := PublisherConfig{Idempotent: true, MaxBatchRecords: 1}
	q := newPublishQueue(&Publisher{client: &Client{}, cfg: cfg.withDefaults(), armed: true}, 0)
	q.hasProducer = true
	first, _ := q.add(&Message{}, new(wire.Attributes))
	second, _ := q.add(&Message{}, new(wire.Attributes))
	stored, rejected := first.batch, second.batch
	q.take(nil, time.Now())
	unknown := &wire.PublishRefused{Reason: wire.RefusedReason{Kind: wire.RefusedUnknown}}
	if err := q.settle(answer{id: rejected.id, refused: unknown}); err != nil {
		t.Fatalf("restarted while an earlier batch was in flight: %v", err)
	}
	if err := q.settle(answer{id: stored.id}); !isA[*restart](err) {
		t.Fatalf("got %v, want a restart", err)
	}
	if left := q.unfinished(len(q.batches)); len(left) != 1 || left[0] != rejected || q.hasProducer {
		t.Errorf("%d batches are left, want only the rejected one under a new producer ID", len(left))
	}
}
