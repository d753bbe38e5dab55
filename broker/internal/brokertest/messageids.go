package brokertest

import (
	"strconv"
	"testing"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// PublishIDs pipelines the records from..to-1, whose payloads are their IDs, and returns their receipts.
func PublishIDs(t *testing.T, c *client.Client, name string, from, to int) (receipts []client.Receipt) {
	t.Helper()
	p, err := c.NewPublisher(StreamOf(name), client.PublisherConfig{Idempotent: true, MaxBatchRecords: 7})
	testkit.Must(t, err)
	var pending []*client.Pending
	for i := from; i < to; i++ {
		next, err := p.Publish(t.Context(), client.Message{ID: strconv.Itoa(i), Payload: []byte(strconv.Itoa(i))})
		testkit.Must(t, err)
		pending = append(pending, next)
	}
	testkit.Must(t, p.Close(t.Context()))
	for _, next := range pending {
		receipt, err := next.Wait(t.Context())
		testkit.Must(t, err)
		receipts = append(receipts, receipt)
	}
	return receipts
}

// IDHistory is the offset of each record that PublishIDs has stored in a stream.
type IDHistory struct {
	Stream  string
	offsets []uint64
}

// Extend publishes all earlier records again and ten new ones, and checks the receipts and the stream.
func (h *IDHistory) Extend(t *testing.T, c *client.Client) {
	t.Helper()
	for i, r := range PublishIDs(t, c, h.Stream, 0, len(h.offsets)+10) {
		if i == len(h.offsets) {
			h.offsets = append(h.offsets, r.Offset)
		} else if !r.Duplicate || r.Offset != h.offsets[i] {
			t.Fatalf("%s, record %d: got %+v, want a duplicate of offset %d", h.Stream, i, r, h.offsets[i])
		}
	}
	var sub *client.Subscription
	testkit.Eventually(t, "the subscription starts", func() bool {
		var err error
		sub, err = c.Subscribe(t.Context(), StreamOf(h.Stream), client.SubscribeConfig{Start: client.Earliest()})
		return err == nil
	})
	defer func() { testkit.Must(t, sub.Close()) }()
	for i, offset := range h.offsets {
		if e, err := sub.Next(Bounded(t)); err != nil || e.Offset != offset || string(e.Payload) != strconv.Itoa(i) {
			t.Fatalf("%s: got %q at offset %d, %v; want %d at %d", h.Stream, e.Payload, e.Offset, err, i, offset)
		}
	}
}
