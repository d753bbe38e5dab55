package otelfelix

import (
	"context"
	"errors"
	"strconv"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	semconv "go.opentelemetry.io/otel/semconv/v1.41.0"
	"go.opentelemetry.io/otel/trace"

	"felix.dev/felix/client"
)

// Span attributes that are specific to Felix.
const (
	// OffsetKey is the record's offset in its shard.
	OffsetKey = attribute.Key("messaging.felix.offset")
	// AttemptKey counts the deliveries of a record to a consumer group, starting at 1.
	AttemptKey = attribute.Key("messaging.felix.delivery_attempt")
)

var system = semconv.MessagingSystemKey.String("felix")

func partition(shard uint32) attribute.KeyValue {
	return semconv.MessagingDestinationPartitionID(strconv.FormatUint(uint64(shard), 10))
}

// startSend starts the span of a publish, and replaces m.Headers with a copy that contains the span's context.
func (c *Client) startSend(ctx context.Context, s client.Stream, m *client.Message) (context.Context, trace.Span) {
	name := s.String()
	ctx, span := c.tracer.Start(ctx, "send "+name, trace.WithSpanKind(trace.SpanKindProducer), trace.WithAttributes(
		system, semconv.MessagingOperationName("send"), semconv.MessagingOperationTypeSend,
		semconv.MessagingDestinationName(name), semconv.MessagingMessageBodySize(len(m.Payload)),
	))
	m.Headers = inject(ctx, c.propagator, m.Headers)
	return ctx, span
}

func endSend(span trace.Span, receipt client.Receipt, err error) {
	if receipt.HasOffset {
		span.SetAttributes(OffsetKey.Int64(int64(receipt.Offset)))
	}
	setError(span, err)
	span.End()
}

// process runs handle in the process span of a record. The metadata may be nil.
func (c *Client) process(ctx context.Context, s client.Stream, m *client.Metadata, handle func(context.Context) error, attributes ...attribute.KeyValue) error {
	name, ambient := s.String(), trace.SpanFromContext(ctx)
	options := []trace.SpanStartOption{
		trace.WithSpanKind(trace.SpanKindConsumer), trace.WithAttributes(attributes...),
		trace.WithAttributes(system, semconv.MessagingOperationName("process"), semconv.MessagingOperationTypeProcess, semconv.MessagingDestinationName(name)),
	}
	if m != nil {
		// Hide the caller's span first, so that it is not mistaken for the publisher's.
		ctx = c.propagator.Extract(trace.ContextWithSpanContext(ctx, trace.SpanContext{}), &carrier{m.Headers})
		if sent := trace.SpanContextFromContext(ctx); sent.IsValid() {
			options = append(options, trace.WithLinks(trace.Link{SpanContext: sent}))
		}
		if ambient.SpanContext().IsValid() {
			ctx = trace.ContextWithSpan(ctx, ambient)
		}
	}
	ctx, span := c.tracer.Start(ctx, "process "+name, options...)
	defer span.End()
	err := handle(ctx)
	setError(span, err)
	return err
}

// setError marks a span as failed unless err is nil. Its error.type is the broker's error code, or else the Go type.
func setError(span trace.Span, err error) {
	if err == nil {
		return
	}
	kind := semconv.ErrorType(err)
	if e, ok := errors.AsType[*client.Error](err); ok && e.Code != 0 {
		kind = semconv.ErrorTypeKey.String(e.Code.String())
	}
	span.SetAttributes(kind)
	span.SetStatus(codes.Error, err.Error())
}
