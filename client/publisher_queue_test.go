package client

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client/internal/budget"
)

// dryPublisher returns a publish queue without a goroutine. The test acts as its writer and its broker.
func dryPublisher(cfg PublisherConfig) (*Publisher, *publishQueue) {
	full := (&Config{Tenant: "t1"}).withDefaults()
	p := &Publisher{
		client: &Client{cfg: full, log: full.Log}, cfg: cfg.withDefaults(), stream: demo,
		tenant: []byte("t1"), namespace: []byte(demo.Namespace), name: []byte(demo.Name),
	}
	p.lifetime, p.cancel = context.WithCancel(context.Background())
	p.budget = budget.Budget{MaxBytes: p.cfg.MaxInflightBytes, MaxRecords: p.cfg.MaxInflight}
	q := newPublishQueue(p, 0)
	p.queues, p.spans = []*publishQueue{q}, map[uint32]*shardSpan{0: {queue: q}}
	return p, q
}

func (p *Publisher) stopDry() {
	p.cancel()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.expiryTimer != nil {
		p.expiryTimer.Stop()
	}
}

// taken decodes the output of encodeDue.
func taken(t *testing.T, q *publishQueue, now time.Time) []string {
	t.Helper()
	var got []string
	out := q.encodeDue(nil, now)
	for len(out) > 0 {
		h, err := wire.ParseHeader(out)
		if err != nil {
			t.Fatal(err)
		}
		frame := out[wire.HeaderLen : wire.HeaderLen+int(h.Length)]
		out = out[wire.HeaderLen+int(h.Length):]
		p, err := wire.DecodePublish(h.Flags, frame)
		if err != nil {
			t.Fatal(err)
		}
		line := fmt.Sprintf("%d:", p.RequestID)
		if p.Idempotent {
			line = fmt.Sprintf("%d/%d:", p.RequestID, p.Sequence)
		}
		if p.Keyed {
			line += fmt.Sprintf("[%s]", p.Key)
		}
		for _, r := range p.Records.All() {
			line += " " + string(r)
		}
		got = append(got, line)
	}
	return got
}

func put(t *testing.T, p *Publisher, records ...string) []*Pending {
	t.Helper()
	var pendings []*Pending
	for _, r := range records {
		pending, err := p.Publish(t.Context(), Message{Payload: []byte(r)})
		if err != nil {
			t.Fatal(err)
		}
		pendings = append(pendings, pending)
	}
	return pendings
}

func TestPublishQueueBatches(t *testing.T) {
	now := time.Now()
	tests := []struct {
		name    string
		cfg     PublisherConfig
		records []string
		after   time.Duration
		want    []string
	}{
		{"nothing", PublisherConfig{}, nil, 0, nil},
		{"all that waits is one batch", PublisherConfig{}, []string{"a", "b", "c"}, 0, []string{"1: a b c"}},
		{"by records", PublisherConfig{MaxBatchRecords: 2}, []string{"a", "b", "c"}, 0, []string{"1: a b", "2: c"}},
		{"by bytes", PublisherConfig{MaxBatchBytes: 12}, []string{"aa", "bb", "cc"}, 0, []string{"1: aa bb", "2: cc"}},
		{"a large one goes alone", PublisherConfig{MaxBatchBytes: 12}, []string{"a", "0123456789abcdef", "b"}, 0, []string{"1: a", "2: 0123456789abcdef", "3: b"}},
		{"lingers", PublisherConfig{Linger: time.Minute}, []string{"a"}, 0, nil},
		{"has lingered", PublisherConfig{Linger: time.Minute}, []string{"a", "b"}, 2 * time.Minute, []string{"1: a b"}},
		{"only what is full", PublisherConfig{Linger: time.Minute, MaxBatchRecords: 2}, []string{"a", "b", "c"}, 0, []string{"1: a b"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			p, q := dryPublisher(tt.cfg)
			defer p.stopDry()
			put(t, p, tt.records...)
			if diff := cmp.Diff(tt.want, taken(t, q, now.Add(tt.after))); diff != "" {
				t.Errorf("sent (-want +got):\n%s", diff)
			}
		})
	}
}

func TestPublishQueueResponses(t *testing.T) {
	p, q := dryPublisher(PublisherConfig{MaxBatchRecords: 1})
	defer p.stopDry()
	pendings := put(t, p, "a", "b", "c", "d")
	taken(t, q, time.Now())
	settle := func(a publishResponse) {
		t.Helper()
		if err := q.handleResponse(a); err != nil {
			t.Errorf("answer %+v: %v", a, err)
		}
	}
	settle(publishResponse{id: 3, offset: 30, hasOffset: true})
	settle(publishResponse{id: 1, failure: &Error{Retry: wire.RetryFatal}})
	settle(publishResponse{id: 4})
	if err := q.handleResponse(publishResponse{id: 3}); err == nil {
		t.Error("a second answer was taken")
	}
	if err := q.handleResponse(publishResponse{id: 9}); err == nil {
		t.Error("an answer to nothing was taken")
	}
	var got []string
	for _, pending := range pendings {
		select {
		case <-pending.Done():
			r, err := pending.Wait(t.Context())
			got = append(got, fmt.Sprintf("%d %v %v", r.Offset, r.HasOffset, err != nil))
		default:
			got = append(got, "open")
		}
	}
	if diff := cmp.Diff([]string{"0 false true", "open", "30 true false", "0 false false"}, got); diff != "" {
		t.Errorf("outcomes (-want +got):\n%s", diff)
	}
	if q.base != 2 || len(q.batches) != 3 || q.inflight != 1 {
		t.Errorf("base %d, %d in the queue, %d in flight; want 2, 3, 1", q.base, len(q.batches), q.inflight)
	}
	settle(publishResponse{id: 2})
	unused := budget.Budget{MaxBytes: p.cfg.MaxInflightBytes, MaxRecords: p.cfg.MaxInflight}
	if len(q.batches) != 0 || q.inflight != 0 || !reflect.DeepEqual(p.budget, unused) {
		t.Errorf("left over: %d in the queue, %d in flight, budget %+v", len(q.batches), q.inflight, p.budget)
	}
}

func TestPublishQueueIdempotentWindow(t *testing.T) {
	p, q := dryPublisher(PublisherConfig{Idempotent: true, MaxBatchRecords: 1})
	defer p.stopDry()
	for range 100 {
		put(t, p, "x")
	}
	if got := taken(t, q, time.Now()); got != nil {
		t.Errorf("sent without a producer id: %v", got)
	}
	q.hasProducer = true
	if n := len(taken(t, q, time.Now())); n != maxIdempotentInflight {
		t.Errorf("%d batches are in flight, want %d", n, maxIdempotentInflight)
	}
	if err := q.handleResponse(publishResponse{id: 1}); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{"33/32: x"}, taken(t, q, time.Now())); diff != "" {
		t.Errorf("sent after an answer (-want +got):\n%s", diff)
	}
}

// A batch that times out before it is sent must not leave a sequence gap.
func TestPublishQueueExpiryLeavesNoGap(t *testing.T) {
	p, q := dryPublisher(PublisherConfig{Idempotent: true, MaxBatchRecords: 1})
	defer p.stopDry()
	put(t, p, "a", "b")
	q.hasProducer = true
	q.batches[1].created = time.Now().Add(time.Hour)
	q.expire(time.Now().Add(time.Minute))
	if diff := cmp.Diff([]string{"2/0: b"}, taken(t, q, time.Now())); diff != "" {
		t.Errorf("sent (-want +got):\n%s", diff)
	}
}

// If the stream is lost during a drain, batches before the failed sequence number may be stored, and later ones are
// not.
func TestPublishQueueLostWhileDraining(t *testing.T) {
	p, q := dryPublisher(PublisherConfig{Idempotent: true, MaxBatchRecords: 1})
	defer p.stopDry()
	pendings := put(t, p, "a", "b", "c", "d")
	q.hasProducer = true
	taken(t, q, time.Now())
	if err := q.handleResponse(publishResponse{id: 2, failure: &Error{Retry: wire.RetryFatal}}); err != nil {
		t.Fatalf("draining: %v", err)
	}
	put(t, p, "e")
	if got := taken(t, q, time.Now()); got != nil {
		t.Errorf("sent while draining: %v", got)
	}
	q.resolveInflight("", errors.New("lost"))
	_, err := pendings[0].Wait(t.Context())
	is(t, err, ErrOutcomeUnknown)
	if q.hasProducer {
		t.Error("the old producer id is kept")
	}
	q.hasProducer, q.nextSequence = true, 0
	if diff := cmp.Diff([]string{"3/0: c", "4/1: d", "5/2: e"}, taken(t, q, time.Now())); diff != "" {
		t.Errorf("sent again (-want +got):\n%s", diff)
	}
}

// When a batch in the middle fails, earlier batches complete and later ones are renumbered, in any order of responses.
func TestPublishQueueDrains(t *testing.T) {
	gap := &wire.PublishRefused{Reason: wire.RefusedReason{Kind: wire.RefusedGap, Expected: 1}}
	fatal := &Error{Retry: wire.RetryFatal}
	for _, order := range [][]publishResponse{
		{{id: 1}, {id: 2, failure: fatal}, {id: 3, refused: gap}, {id: 4, refused: gap}},
		{{id: 2, failure: fatal}, {id: 3, refused: gap}, {id: 4, refused: gap}, {id: 1}},
		{{id: 2, failure: fatal}, {id: 4, failure: &Error{Retry: wire.RetryAfter}}, {id: 1}, {id: 3, refused: gap}},
	} {
		p, q := dryPublisher(PublisherConfig{Idempotent: true, MaxBatchRecords: 1})
		pendings := put(t, p, "a", "b", "c", "d")
		q.hasProducer = true
		taken(t, q, time.Now())
		for i, a := range order {
			err := q.handleResponse(a)
			if last := i == len(order)-1; isA[*restartCause](err) != last {
				t.Errorf("answer %d of %v: got %v, want a restart only after the last", i, order, err)
			}
		}
		q.resolveInflight("", &restartCause{errNewProducer})
		q.hasProducer, q.nextSequence = true, 0
		if diff := cmp.Diff([]string{"3/0: c", "4/1: d"}, taken(t, q, time.Now())); diff != "" {
			t.Errorf("sent again (-want +got):\n%s", diff)
		}
		if _, err := pendings[0].Wait(t.Context()); err != nil {
			t.Errorf("the one in front: %v", err)
		}
		p.stopDry()
	}
}

// A batch may cost a few allocations, and a record none.
func TestPublishAllocates(t *testing.T) {
	p, q := dryPublisher(PublisherConfig{})
	defer p.stopDry()
	ctx := context.Background()
	m := Message{Payload: make([]byte, 256)}
	var out []byte
	now := time.Now()
	round := func() {
		for range 10 * DefaultMaxBatchRecords {
			if _, err := p.Publish(ctx, m); err != nil {
				t.Fatal(err)
			}
		}
		out = q.encodeDue(out[:0], now)
		for len(q.batches) > 0 {
			if err := q.handleResponse(publishResponse{id: q.base, offset: 1, hasOffset: true}); err != nil {
				t.Fatal(err)
			}
		}
	}
	perRecord := testing.AllocsPerRun(50, round) / (10 * DefaultMaxBatchRecords)
	if perRecord > 0.15 {
		t.Errorf("%.2f allocations for each record, want at most 0.15", perRecord)
	}
}

func BenchmarkPublish(b *testing.B) {
	p, q := dryPublisher(PublisherConfig{})
	defer p.stopDry()
	ctx := context.Background()
	m := Message{Payload: make([]byte, 256)}
	var out []byte
	now := time.Now()
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		if _, err := p.Publish(ctx, m); err != nil {
			b.Fatal(err)
		}
		if i%640 == 639 {
			for q.sendDelay(now) == 0 {
				out = q.encodeDue(out[:0], now)
			}
			for len(q.batches) > 0 {
				if err := q.handleResponse(publishResponse{id: q.base, offset: 1, hasOffset: true}); err != nil {
					b.Fatal(err)
				}
			}
		}
	}
}
