package client

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client/internal/fakebroker"
	"felix.dev/felix/internal/testkit"
)

// faults runs a script over the publishes of a broker, by the number of the frame.
func faults(f func(n int64, p *fakebroker.Publish) bool) fakebroker.Hooks {
	var n atomic.Int64
	return fakebroker.Hooks{Publish: func(p *fakebroker.Publish) bool { return f(n.Add(1), p) }}
}

// Each record is stored once and in order, despite lost frames, responses and connections.
func TestIdempotentExactlyOnce(t *testing.T) {
	lost := func(p *fakebroker.Publish) { p.Store(); p.CloseConn() }
	tests := []struct {
		name string
		f    func(n int64, p *fakebroker.Publish) bool
	}{
		{"answer lost", func(n int64, p *fakebroker.Publish) bool {
			if n == 7 {
				lost(p)
			}
			return n == 7
		}},
		{"frame lost", func(n int64, p *fakebroker.Publish) bool {
			if n == 7 {
				p.CloseConn()
			}
			return n == 7
		}},
		{"refused for now", func(n int64, p *fakebroker.Publish) bool {
			if n == 7 {
				p.Fail(wire.CodeOverloaded, wire.RetryAfter, "publish_queue_full", 1)
			}
			return n == 7
		}},
		{"outcome unknown, and stored", func(n int64, p *fakebroker.Publish) bool {
			if n == 7 {
				p.Store()
				p.Fail(wire.CodeQuorumTimeout, wire.RetryOutcomeUnknown, "", 0)
			}
			return n == 7
		}},
		{"outcome unknown, and not stored", func(n int64, p *fakebroker.Publish) bool {
			if n == 7 {
				p.Fail(wire.CodeLeadershipLost, wire.RetryOutcomeUnknown, "", 0)
			}
			return n == 7
		}},
		{"everything at random", func() func(int64, *fakebroker.Publish) bool {
			var mu sync.Mutex
			rnd := rand.New(rand.NewPCG(1, 2))
			return func(n int64, p *fakebroker.Publish) bool {
				mu.Lock()
				x := rnd.IntN(150)
				mu.Unlock()
				switch x {
				case 0:
					lost(p)
				case 1:
					p.CloseConn()
				case 2:
					p.Fail(wire.CodeShardUnavailable, wire.RetryNow, "moving", 0)
				case 3:
					p.Store()
					p.Fail(wire.CodeUnacknowledged, wire.RetryOutcomeUnknown, "", 0)
				default:
					return false
				}
				return true
			}
		}()},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			b := startBroker(t, fakebroker.Config{Hooks: faults(tt.f)})
			c := dial(t, configFor(b))
			p := newPublisher(t, c, demo, PublisherConfig{Idempotent: true, MaxBatchRecords: 3})
			const n = 300
			pendings := publishAll(t, p, 0, n)
			closePublisher(t, p)
			if diff := cmp.Diff(plain(n), b.Store().Records(demoKey)); diff != "" {
				t.Errorf("stored (-want +got):\n%s", diff)
			}
			for i, pending := range pendings {
				r, err := pending.Wait(testContext(t))
				if want := (Receipt{Offset: uint64(i), HasOffset: true}); err != nil || r != want {
					t.Fatalf("record %d: got %+v, error %v; want %+v", i, r, err, want)
				}
			}
		})
	}
}

// Brokers restart while an idempotent publisher is running.
func TestIdempotentOverRestarts(t *testing.T) {
	b := startBroker(t, fakebroker.Config{})
	c := dial(t, fast(configFor(b)))
	p := newPublisher(t, c, demo, PublisherConfig{Idempotent: true, MaxBatchRecords: 5})
	const rounds, each = 4, 100
	for round := range rounds {
		publishAll(t, p, round*each, (round+1)*each)
		if round == rounds-1 {
			break
		}
		if round%2 == 0 {
			b.Kill()
		} else if err := b.Close(); err != nil {
			t.Fatal(err)
		}
		b = restartBroker(t, b, fakebroker.Config{})
	}
	closePublisher(t, p)
	if diff := cmp.Diff(plain(rounds*each), b.Store().Records(demoKey)); diff != "" {
		t.Errorf("stored (-want +got):\n%s", diff)
	}
}

// A permanent failure affects only its own batch, although the missing sequence number blocks later batches.
func TestIdempotentFatalFailsAlone(t *testing.T) {
	b := startBroker(t, fakebroker.Config{Hooks: faults(func(_ int64, p *fakebroker.Publish) bool {
		bad := string(p.Records[0]) == "r5" || string(p.Records[0]) == "r6" || string(p.Records[0]) == "r20"
		if bad {
			p.Fail(wire.CodeInvalidRequest, wire.RetryFatal, "", 0)
		}
		return bad
	})})
	c := dial(t, configFor(b))
	p := newPublisher(t, c, demo, PublisherConfig{Idempotent: true, MaxBatchRecords: 1})
	var want []string
	for i, pending := range publishAll(t, p, 0, 40) {
		_, err := pending.Wait(testContext(t))
		if i == 5 || i == 6 || i == 20 {
			if e := as[*Error](t, err); e.Code != wire.CodeInvalidRequest {
				t.Errorf("record %d: got %+v, want invalid_request", i, e)
			}
			continue
		}
		if err != nil {
			t.Errorf("record %d: %v", i, err)
		}
		want = append(want, fmt.Sprintf("r%d", i))
	}
	if diff := cmp.Diff(want, b.Store().Records(demoKey)); diff != "" {
		t.Errorf("stored (-want +got):\n%s", diff)
	}
	wantA[*Error](t, p.Close(testContext(t)))
}

func TestIdempotentRefusals(t *testing.T) {
	tests := []struct {
		name   string
		reason wire.RefusedReason
	}{
		{"reused", wire.RefusedReason{Kind: wire.RefusedReused}},
		{"expired", wire.RefusedReason{Kind: wire.RefusedExpired}},
		{"gap below everything that is left", wire.RefusedReason{Kind: wire.RefusedGap, Expected: 1}},
		{"a reason of later", wire.RefusedReason{Kind: "sequence_odd"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			b := startBroker(t, fakebroker.Config{Hooks: faults(func(n int64, p *fakebroker.Publish) bool {
				if n == 4 {
					p.Send(&wire.PublishRefused{RequestID: p.RequestID, Reason: tt.reason, Message: "by the test"})
				}
				return n == 4
			})})
			c := dial(t, configFor(b))
			p := newPublisher(t, c, demo, PublisherConfig{Idempotent: true})
			for i := range 6 {
				_, err := publishAll(t, p, i, i+1)[0].Wait(testContext(t))
				if i != 3 {
					if err != nil {
						t.Errorf("record %d: %v", i, err)
					}
					continue
				}
				want := &RefusedError{Reason: string(tt.reason.Kind), Expected: tt.reason.Expected, Message: "by the test"}
				if diff := cmp.Diff(want, as[*RefusedError](t, err)); diff != "" {
					t.Errorf("error of record 3 (-want +got):\n%s", diff)
				}
				is(t, err, ErrOutcomeUnknown)
			}
			if diff := cmp.Diff([]string{"r0", "r1", "r2", "r4", "r5"}, b.Store().Records(demoKey)); diff != "" {
				t.Errorf("stored (-want +got):\n%s", diff)
			}
		})
	}
}

// A broker that has forgotten the producer cannot have stored the batches that it rejects, so the publisher requests a
// new ID.
func TestIdempotentProducerForgotten(t *testing.T) {
	b := startBroker(t, fakebroker.Config{})
	c := dial(t, configFor(b))
	p := newPublisher(t, c, demo, PublisherConfig{Idempotent: true})
	for i := range 3 {
		if _, err := publishAll(t, p, 10*i, 10*(i+1))[9].Wait(testContext(t)); err != nil {
			t.Fatalf("round %d: %v", i, err)
		}
		b.Store().ForgetProducers()
	}
	closePublisher(t, p)
	if diff := cmp.Diff(plain(30), b.Store().Records(demoKey)); diff != "" {
		t.Errorf("stored (-want +got):\n%s", diff)
	}
}

func TestIdempotentFollowsTheLeader(t *testing.T) {
	identity, err := fakebroker.NewIdentity()
	if err != nil {
		t.Fatal(err)
	}
	leader := startBroker(t, fakebroker.Config{Identity: identity})
	other := startBroker(t, fakebroker.Config{Identity: identity, Hooks: faults(func(_ int64, p *fakebroker.Publish) bool {
		p.Send(&wire.PublishRefused{RequestID: p.RequestID, Reason: wire.RefusedReason{
			Kind: wire.RefusedNotLeader, NodeID: "b1", Addr: leader.Addr(),
		}})
		return true
	})})
	c := dial(t, configFor(other))
	p := newPublisher(t, c, demo, PublisherConfig{Idempotent: true})
	publishAll(t, p, 0, 50)
	closePublisher(t, p)
	if diff := cmp.Diff(plain(50), leader.Store().Records(demoKey)); diff != "" {
		t.Errorf("stored by the leader (-want +got):\n%s", diff)
	}
}

// A persistent sequence gap ends with the publish timeout instead of being retried forever.
func TestIdempotentGapThatStays(t *testing.T) {
	t.Parallel()
	b := startBroker(t, fakebroker.Config{Hooks: faults(func(_ int64, p *fakebroker.Publish) bool {
		if p.Sequence == 1 {
			p.Fail(wire.CodeOverloaded, wire.RetryAfter, "", 0)
			return true
		}
		return false
	})})
	cfg := configFor(b)
	cfg.PublishTimeout = 3 * time.Second
	c := dial(t, cfg)
	p := newPublisher(t, c, demo, PublisherConfig{Idempotent: true, MaxBatchRecords: 1})
	pendings := publishAll(t, p, 0, 4)
	if _, err := pendings[0].Wait(testContext(t)); err != nil {
		t.Errorf("record 0: %v", err)
	}
	for i, pending := range pendings[1:] {
		if _, err := pending.Wait(testContext(t)); err == nil {
			t.Errorf("record %d was stored", i+1)
		}
	}
	if n := b.Batches.Load(); n > 100 {
		t.Errorf("%d frames were sent in three seconds", n)
	}
	if err := p.Close(testContext(t)); err == nil {
		t.Error("Close does not tell of the failures")
	}
}

// If the producer ID is discarded while a stream is being opened, the queue must not keep that unusable stream.
func TestIdempotentProducerLostWhileConnecting(t *testing.T) {
	b := startBroker(t, fakebroker.Config{})
	p := newPublisher(t, dial(t, configFor(b)), demo, PublisherConfig{Idempotent: true})
	q := newPublishQueue(p, 0)
	p.mu.Lock()
	q.add(&Message{Payload: []byte("r0")}, new(wire.Attributes))
	p.mu.Unlock()
	st, err := q.connect(testContext(t))
	if err != nil {
		t.Fatal(err)
	}
	p.mu.Lock()
	q.resetProducer()
	p.mu.Unlock()
	q.serve(testContext(t), st) // returns
	is(t, st.err, errNewProducer)
	p.mu.Lock()
	q.failAll(ErrClosed)
	p.mu.Unlock()
}

// A full stream immediately fails the rejected batch and those sent after it. Publishes succeed again once there is
// space.
func TestFullStreamFailsWithoutRetry(t *testing.T) {
	for name, cfg := range map[string]PublisherConfig{
		"plain": {}, "at least once": {AtLeastOnce: true}, "idempotent": {Idempotent: true},
	} {
		t.Run(name, func(t *testing.T) {
			var full atomic.Bool
			var refused sync.Map // each producer's first rejected sequence number; later ones are out of order
			b := startBroker(t, fakebroker.Config{Hooks: faults(func(_ int64, p *fakebroker.Publish) bool {
				if !full.Load() {
					return false
				}
				if p.Idempotent {
					if first, _ := refused.LoadOrStore(p.ProducerID, p.Sequence); first != p.Sequence {
						return false
					}
				}
				p.Fail(wire.CodeOverloaded, wire.RetryAfter, ReasonStreamFull, 3_600_000)
				return true
			})})
			patient := configFor(b) // a resent record may be duplicated
			patient.SilenceTimeout, patient.IdleTimeout = 30*time.Second, 30*time.Second
			c := dial(t, patient)
			cfg.MaxBatchRecords = 1
			p := newPublisher(t, c, demo, cfg)
			for _, pending := range publishAll(t, p, 0, 5) {
				if _, err := pending.Wait(testContext(t)); err != nil {
					t.Fatal(err)
				}
			}
			full.Store(true)
			for i, pending := range publishAll(t, p, 100, 150) {
				_, err := pending.Wait(testContext(t))
				if e := as[*Error](t, err); e.Reason != ReasonStreamFull {
					t.Errorf("record %d: %v", i, err)
				}
				is(t, err, ErrRetryable)
			}
			full.Store(false)
			for _, pending := range publishAll(t, p, 5, 10) {
				if _, err := pending.Wait(testContext(t)); err != nil {
					t.Fatal(err)
				}
			}
			if diff := cmp.Diff(plain(10), b.Store().Records(demoKey)); diff != "" {
				t.Errorf("stored (-want +got):\n%s", diff)
			}
			wantA[*Error](t, p.Close(testContext(t)))
		})
	}
}

// A broker without pin_shards sends consecutive batches to different shards, so a rejection can overtake the
// acknowledgement of an earlier batch.
func TestUnknownProducerWaitsForEarlierBatches(t *testing.T) {
	cfg := PublisherConfig{Idempotent: true, MaxBatchRecords: 1}
	q := newPublishQueue(&Publisher{client: &Client{}, cfg: cfg.withDefaults(), expiryArmed: true}, 0)
	q.hasProducer = true
	first, _ := q.add(&Message{}, new(wire.Attributes))
	second, _ := q.add(&Message{}, new(wire.Attributes))
	stored, rejected := first.batch, second.batch
	q.encodeDue(nil, time.Now())
	unknown := &wire.PublishRefused{Reason: wire.RefusedReason{Kind: wire.RefusedUnknown}}
	if err := q.handleResponse(publishResponse{id: rejected.id, refused: unknown}); err != nil {
		t.Fatalf("restarted while an earlier batch was in flight: %v", err)
	}
	if err := q.handleResponse(publishResponse{id: stored.id}); !isA[*restartCause](err) {
		t.Fatalf("got %v, want a restart", err)
	}
	if left := q.unfinished(len(q.batches)); len(left) != 1 || left[0] != rejected || q.hasProducer {
		t.Errorf("%d batches are left, want only the rejected one under a new producer ID", len(left))
	}
}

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
	const n = 4 * maxIdempotentInflight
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
