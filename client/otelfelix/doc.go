// Package otelfelix adds OpenTelemetry tracing to the Go client. Package client itself does not import OpenTelemetry.
//
//	c := otelfelix.Wrap(plain)
//	_, err := c.Publish(ctx, orders, client.Message{Payload: order})
//	err = c.Consume(ctx, orders, "billing", client.ConsumeConfig{}, handle)
//
// A publish creates the span "send NAMESPACE/STREAM" and stores that span's context in the record's headers, by default
// as the W3C headers traceparent and tracestate. Handling a record creates the span "process NAMESPACE/STREAM", which
// links to the send span. The process span is also a child of the send span, unless the caller's context already has
// a span. Spans follow the OpenTelemetry semantic conventions for messaging, with "felix" as the messaging.system.
//
// Records carry a trace context only if there is one, so a wrapped client without a tracer provider or an incoming
// trace adds no headers. A record whose headers would exceed a limit is published without its trace context. A broker
// that cannot store headers rejects traced records with client.ErrUnsupported.
//
// # Concurrency
//
// Client and Publisher are safe for concurrent use. A Publisher runs one goroutine for each unacknowledged batch that
// has a recorded span. Publisher.Close waits for those goroutines.
package otelfelix
