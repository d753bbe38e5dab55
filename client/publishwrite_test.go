package client

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/quic-go/quic-go"

	"felix.dev/felix/client/internal/fakebroker"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/transport"
)

// decliningStream counts direct writes and declines every second one.
type decliningStream struct {
	transport.Stream
	tries atomic.Int64
}

func (s *decliningStream) TryWriteAll(p []byte) error {
	if s.tries.Add(1)%2 == 0 {
		return quic.ErrWouldBlock
	}
	return s.Stream.TryWriteAll(p)
}

func TestLoneRecordsAreWrittenDirectlyAndInOrder(t *testing.T) {
	t.Parallel()
	for _, cfg := range []PublisherConfig{{}, {Unacked: true}, {Idempotent: true}} {
		brokers, _ := cluster(t, fakebroker.Hooks{})
		c := dial(t, configFor(brokers...))
		sub := subscribe(t, c, demo, SubscribeConfig{})
		p, err := c.NewPublisher(demo, cfg)
		testkit.Must(t, err)
		stream, records := &decliningStream{}, payloads(9)
		for i, payload := range records {
			_, err := p.Publish(t.Context(), Message{Payload: payload})
			testkit.Must(t, err)
			if i > 4 { // these follow a direct write at once
				continue
			}
			testkit.Eventually(t, "the writer is idle", func() bool {
				p.mu.Lock()
				defer p.mu.Unlock()
				q := p.queues[0]
				if !q.parked || len(q.batches) > 0 || !q.writing.IsZero() {
					return false
				}
				q.loneAt = q.loneAt.Add(-time.Second)
				if i == 0 {
					stream.Stream = q.stream.s
					q.stream.s = stream
				}
				return true
			})
		}
		if diff := cmp.Diff(listed(0, len(records)), next(t, sub, len(records))); diff != "" {
			t.Errorf("%+v (-want +got):\n%s", cfg, diff)
		}
		if n := stream.tries.Load(); n < 4 {
			t.Errorf("%+v: %d direct writes, want at least 4", cfg, n)
		}
		testkit.Must(t, p.Close(t.Context()))
	}
}
