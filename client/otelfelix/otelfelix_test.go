package otelfelix_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"go.opentelemetry.io/otel/codes"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"
	"go.uber.org/goleak"

	"felix.dev/felix/client"
	"felix.dev/felix/client/otelfelix"
	"felix.dev/felix/felixtest"
	"felix.dev/felix/internal/testkit"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

type fixture struct {
	*otelfelix.Client

	broker *felixtest.Broker
	orders client.Stream
	tracer trace.Tracer
	spans  *tracetest.InMemoryExporter
}

func start(t *testing.T, options ...felixtest.StreamOption) *fixture {
	t.Parallel()
	b, spans := felixtest.Start(t), tracetest.NewInMemoryExporter()
	provider := sdktrace.NewTracerProvider(sdktrace.WithSyncer(spans))
	return &fixture{otelfelix.Wrap(b.Client(), otelfelix.WithTracerProvider(provider)), b, b.CreateStream(t, "orders", options...), provider.Tracer("test"), spans}
}

// ended returns the ended spans of a name, and fails the test unless there are n.
func (f *fixture) ended(t *testing.T, name string, n int) tracetest.SpanStubs {
	t.Helper()
	spans := slices.DeleteFunc(f.spans.GetSpans(), func(s tracetest.SpanStub) bool { return s.Name != name })
	if len(spans) != n {
		t.Fatalf("%d spans %q have ended, want %d", len(spans), name, n)
	}
	return spans
}

func (f *fixture) stored(t *testing.T) []client.Event {
	t.Helper()
	events, _, err := f.Read(t.Context(), f.orders, client.ReadConfig{})
	testkit.Must(t, err)
	return events
}

func wantAttributes(t *testing.T, s *tracetest.SpanStub, want ...string) {
	t.Helper()
	var got []string
	for _, a := range s.Attributes {
		got = append(got, fmt.Sprint(a.Key, "=", a.Value.AsInterface()))
	}
	for _, w := range want {
		if !slices.Contains(got, w) {
			t.Errorf("span %q lacks %s: %v", s.Name, w, got)
		}
	}
}

func linksTo(s, to *tracetest.SpanStub) bool {
	return len(s.Links) == 1 && s.Links[0].SpanContext.SpanID() == to.SpanContext.SpanID()
}

func TestTraceContinuesFromPublishToConsume(t *testing.T) {
	f := start(t)
	ctx, checkout := f.tracer.Start(t.Context(), "checkout")
	_, err := f.Publish(ctx, f.orders, client.Message{Payload: []byte("order")})
	testkit.Must(t, err)
	checkout.End()

	running, stop := context.WithTimeout(t.Context(), testkit.Timeout)
	defer stop()
	testkit.Must(t, f.Consume(running, f.orders, "billing", client.ConsumeConfig{RetryDelay: 1}, func(ctx context.Context, d client.Delivery) error {
		if d.Attempts == 1 {
			return errors.New("database is down")
		}
		_, query := f.tracer.Start(ctx, "query")
		query.End()
		stop()
		return nil
	}))

	send, process := &f.ended(t, "send default/orders", 1)[0], f.ended(t, "process default/orders", 2)
	if send.SpanKind != trace.SpanKindProducer || send.Parent.SpanID() != checkout.SpanContext().SpanID() {
		t.Errorf("send span: %+v", send)
	}
	wantAttributes(t, send, "messaging.system=felix", "messaging.operation.name=send", "messaging.operation.type=send",
		"messaging.destination.name=default/orders", "messaging.message.body.size=5", "messaging.felix.offset=0")
	for i := range process {
		s := &process[i]
		if s.SpanKind != trace.SpanKindConsumer || s.Parent.SpanID() != send.SpanContext.SpanID() || !linksTo(s, send) {
			t.Errorf("process span %d: %+v", i, s)
		}
		wantAttributes(t, s, "messaging.system=felix", "messaging.operation.type=process", "messaging.consumer.group.name=billing",
			"messaging.destination.partition.id=0", fmt.Sprint("messaging.felix.delivery_attempt=", i+1))
	}
	if process[0].Status.Code != codes.Error || process[0].Status.Description != "database is down" || process[1].Status.Code != codes.Unset {
		t.Errorf("statuses: %+v and %+v", process[0].Status, process[1].Status)
	}
	if query := f.ended(t, "query", 1)[0]; query.Parent.SpanID() != process[1].SpanContext.SpanID() || query.SpanContext.TraceID() != checkout.SpanContext().TraceID() {
		t.Errorf("the handler's span is outside the trace: %+v", query)
	}
}

func TestProcessInsideAnotherSpanOnlyLinks(t *testing.T) {
	f := start(t)
	_, err := f.Publish(t.Context(), f.orders, client.Message{})
	testkit.Must(t, err)
	for _, headers := range [][]client.Header{nil, {{Name: "traceparent", Value: []byte("\xffinvalid")}}} {
		_, err = f.Client.Client.Publish(t.Context(), f.orders, client.Message{Headers: headers})
		testkit.Must(t, err)
	}
	sub, err := f.Subscribe(t.Context(), f.orders, client.SubscribeConfig{Start: client.Earliest()})
	testkit.Must(t, err)
	ctx, replay := f.tracer.Start(t.Context(), "replay")
	defer replay.End()
	for range 3 {
		event, err := sub.Next(ctx)
		testkit.Must(t, err)
		testkit.Must(t, f.Process(ctx, f.orders, sub.Shard(), event, func(context.Context) error { return nil }))
	}
	process := f.ended(t, "process default/orders", 3)
	if !linksTo(&process[0], &f.ended(t, "send default/orders", 1)[0]) || len(process[1].Links)+len(process[2].Links) != 0 {
		t.Errorf("links: %v, %v and %v", process[0].Links, process[1].Links, process[2].Links)
	}
	for i := range process {
		if process[i].Parent.SpanID() != replay.SpanContext().SpanID() {
			t.Errorf("span %d is not a child of the caller's span", i)
		}
		wantAttributes(t, &process[i], fmt.Sprint("messaging.felix.offset=", i))
	}
}

func TestPublisherEndsEverySpanWithItsOutcome(t *testing.T) {
	f := start(t, felixtest.Shards(3))
	for _, cfg := range []client.PublisherConfig{{Idempotent: true}, {Unacked: true}} {
		f.spans.Reset()
		p, err := f.NewPublisher(f.orders, cfg)
		testkit.Must(t, err)
		var publishers sync.WaitGroup
		for range 4 {
			publishers.Go(func() {
				for i := range 50 {
					if _, err := p.Publish(t.Context(), client.Message{Key: fmt.Append(nil, i)}); err != nil {
						t.Error(err)
					}
				}
			})
		}
		publishers.Wait()
		testkit.Must(t, p.Close(t.Context()))
		for _, s := range f.ended(t, "send default/orders", 200) {
			if hasOffset := s.Attributes[len(s.Attributes)-1].Key == otelfelix.OffsetKey; hasOffset == cfg.Unacked || s.Status.Code != codes.Unset {
				t.Fatalf("%+v: %+v", cfg, s)
			}
		}
	}

	p, err := f.NewPublisher(client.Stream{Namespace: "default", Name: "missing"}, client.PublisherConfig{})
	testkit.Must(t, err)
	_, err = p.Publish(t.Context(), client.Message{})
	if err = errors.Join(err, p.Close(t.Context())); !errors.Is(err, client.ErrNotFound) {
		t.Errorf("got %v", err)
	}
	failed := &f.ended(t, "send default/missing", 1)[0]
	if wantAttributes(t, failed, "error.type=not_found"); failed.Status.Code != codes.Error {
		t.Errorf("status: %+v", failed.Status)
	}
}

func TestTraceContextReplacesOnlyItsOwnHeaders(t *testing.T) {
	f := start(t)
	forwarded := []client.Header{{Name: "Traceparent", Value: []byte("old")}, {Name: "tracestate", Value: []byte("old=1")}, {Name: "kind", Value: []byte("order")}}
	full := slices.Repeat([]client.Header{{Name: "h"}}, 64)
	large := []client.Header{{Name: "h", Value: make([]byte, 64<<10-1)}}
	for _, headers := range [][]client.Header{forwarded, full, large} {
		_, err := f.Publish(t.Context(), f.orders, client.Message{Headers: headers})
		testkit.Must(t, err)
	}
	_, err := otelfelix.Wrap(f.broker.Client()).Publish(t.Context(), f.orders, client.Message{})
	testkit.Must(t, err)

	events, send := f.stored(t), f.ended(t, "send default/orders", 3)[0].SpanContext
	want := fmt.Sprintf("[{kind order} {traceparent 00-%s-%s-01}]", send.TraceID(), send.SpanID())
	if got := fmt.Sprintf("%s", events[0].Metadata.Headers); got != want {
		t.Errorf("stored headers: %s, want %s", got, want)
	}
	if got := fmt.Sprintf("%s", forwarded); !strings.HasPrefix(got, "[{Traceparent old} {tracestate old=1} {kind") {
		t.Errorf("the caller's headers were modified: %s", got)
	}
	for i, want := range []int{64, 1, 0} { // at each limit, and without a tracer provider
		if got := len(events[i+1].Metadata.Headers); got != want {
			t.Errorf("record %d has %d headers, want %d", i+1, got, want)
		}
	}
}
