package client

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client/internal/fakebroker"
	"felix.dev/felix/internal/testkit"
)

// enqueueAll queues n records before the first is sent, so that many are in flight when one fails.
func enqueueAll(p *Publisher, n int) (pending []*Pending) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, payload := range payloads(n) {
		m, a := &Message{Payload: payload}, &wire.Attributes{}
		p.budget.TryAcquire(recordSize(m, a))
		pending = append(pending, p.enqueue(m, a))
	}
	return pending
}

func TestStopOnErrorStoresPrefix(t *testing.T) {
	const failed = 6
	for name, c := range map[string]struct {
		idempotent bool
		code       wire.Code
		retry      wire.Retry
		reason     string
	}{
		"full":                {false, wire.CodeOverloaded, wire.RetryAfter, ReasonStreamFull},
		"overloaded":          {false, wire.CodeOverloaded, wire.RetryAfter, "publish_queue_full"},
		"unknown outcome":     {false, wire.CodeQuorumTimeout, wire.RetryOutcomeUnknown, ""},
		"idempotent, full":    {true, wire.CodeOverloaded, wire.RetryAfter, ReasonStreamFull},
		"idempotent, invalid": {true, wire.CodeInvalidRequest, wire.RetryFatal, ""},
	} {
		t.Run(name, func(t *testing.T) {
			b := startBroker(t, fakebroker.Config{Hooks: faults(func(n int64, p *fakebroker.Publish) bool {
				if n == failed+1 {
					p.Fail(c.code, c.retry, c.reason, 0)
				}
				return n == failed+1
			})})
			p := newPublisher(t, dial(t, configFor(b)), demo, PublisherConfig{StopOnError: true, Idempotent: c.idempotent, MaxBatchRecords: 1})
			for i, pending := range enqueueAll(p, 200) {
				switch _, err := pending.Wait(testContext(t)); {
				case i < failed:
					testkit.Must(t, err)
				case i == failed:
					if got := as[*Error](t, err); got.Code != c.code {
						t.Errorf("got %v, want %v", got, c.code)
					}
				case errors.Is(err, ErrOutcomeUnknown), !errors.Is(err, ErrPublisherStopped) && !isA[*Error](err):
					t.Fatalf("record %d: got %v, want a rejection", i, err)
				}
			}
			_, err := p.Publish(t.Context(), Message{})
			is(t, err, ErrPublisherStopped)
			if got := as[*Error](t, p.Close(testContext(t))); got.Code != c.code {
				t.Errorf("Close returned %v, want %v", got, c.code)
			}
			if diff := cmp.Diff(plain(failed), b.Store().Records(demoKey)); diff != "" {
				t.Errorf("stored (-want +got):\n%s", diff)
			}
		})
	}
}

func TestStopOnErrorDoesNotResendAfterLostConnection(t *testing.T) {
	b := startBroker(t, fakebroker.Config{Hooks: faults(func(n int64, p *fakebroker.Publish) bool {
		if n == 7 {
			p.CloseConn()
		}
		return n == 7
	})})
	p := newPublisher(t, dial(t, configFor(b)), demo, PublisherConfig{StopOnError: true, MaxBatchRecords: 1})
	enqueueAll(p, 200)
	is(t, p.Close(testContext(t)), ErrOutcomeUnknown)
	if diff := cmp.Diff(plain(6), b.Store().Records(demoKey)); diff != "" {
		t.Errorf("stored (-want +got):\n%s", diff)
	}
}

func TestStopOnErrorContinuesWhenBrokerForgetsProducer(t *testing.T) {
	var forgotten atomic.Uint64
	b := startBroker(t, fakebroker.Config{Hooks: faults(func(n int64, p *fakebroker.Publish) bool {
		if n == 7 {
			forgotten.Store(p.ProducerID)
		}
		if n < 7 || p.ProducerID != forgotten.Load() {
			return false
		}
		p.Send(&wire.PublishRefused{RequestID: p.RequestID, Reason: wire.RefusedReason{Kind: wire.RefusedUnknown}})
		return true
	})})
	p := newPublisher(t, dial(t, configFor(b)), demo, PublisherConfig{StopOnError: true, MaxBatchRecords: 1})
	enqueueAll(p, 200)
	closePublisher(t, p)
	if diff := cmp.Diff(plain(200), b.Store().Records(demoKey)); diff != "" {
		t.Errorf("stored (-want +got):\n%s", diff)
	}
}

func TestStopOnErrorDoesNotLimitBatchesInFlight(t *testing.T) {
	const n = 4 * maxIdempotent
	received := make(chan *fakebroker.Publish, n)
	b := startBroker(t, fakebroker.Config{Hooks: faults(func(_ int64, p *fakebroker.Publish) bool {
		received <- p
		return true
	})})
	p := newPublisher(t, dial(t, configFor(b)), demo, PublisherConfig{StopOnError: true, MaxBatchRecords: 1})
	enqueueAll(p, n)
	testkit.Eventually(t, fmt.Sprint(n, " batches in flight"), func() bool { return len(received) == n })
	for range n {
		(<-received).Accept()
	}
	closePublisher(t, p)
}
