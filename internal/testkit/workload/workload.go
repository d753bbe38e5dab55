package workload

import (
	"context"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit/history"
)

// Namespace contains the streams of a workload.
const Namespace = "default"

// Stream returns the client's name of a stream.
func Stream(name string) client.Stream { return client.Stream{Namespace: Namespace, Name: name} }

// Workload records the observations of a test's clients.
type Workload struct {
	*history.Recorder

	t testing.TB
}

// New returns a workload with an empty history.
func New(t testing.TB) *Workload { return &Workload{history.NewRecorder(), t} }

// Receive records a subscription's events, and returns the error that ends it. A corrupt record also fails the test.
func (w *Workload) Receive(ctx context.Context, sub *client.Subscription, reading *history.Reading) error {
	for {
		e, err := sub.Next(ctx)
		if err != nil {
			return err
		}
		id, err := history.Parse(e.Payload)
		if err != nil {
			w.t.Errorf("receive offset %d of %s: %v", e.Offset, reading.Shard(), err)
			return err
		}
		reading.Deliver(e.Offset, id, e.Skipped, e.Gap)
	}
}

// Poll polls shard 0 once. It acknowledges most records and rejects or abandons the others, so that most
// acknowledgements are ahead of the group's cursor.
func (w *Workload) Poll(ctx context.Context, g *client.Group, visibility time.Duration, rng *rand.Rand, h *history.Group) {
	sent := h.Acks()
	// The history shows whether a failed request lost a record.
	records, _ := g.Poll(ctx, 0, client.PollOptions{MaxRecords: 8, Wait: time.Second, Visibility: visibility, MaxAttempts: math.MaxUint32})
	for _, d := range records {
		id, err := history.Parse(d.Payload)
		if err != nil {
			w.t.Errorf("poll: %v", err)
		}
		h.Delivered(id.String(), d.Attempts, sent)
		switch rng.IntN(10) {
		case 0:
		case 1:
			_ = g.Nack(ctx, d, 0)
		default:
			h.Handled(id.String(), g.Ack(ctx, d) == nil)
		}
	}
}

// Verify ends the test if the history violates a guarantee. The clients must have stopped.
func (w *Workload) Verify() {
	w.t.Helper()
	h := w.History()
	w.t.Log(history.Tally(h))
	if violations := history.Check(h); len(violations) > 0 {
		w.t.Fatalf("the history violates the guarantees:\n%s", history.Report(violations[:min(len(violations), 10)]))
	}
}
