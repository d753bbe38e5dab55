package otelfelix

import (
	"context"
	"slices"
	"strings"

	"go.opentelemetry.io/otel/propagation"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
)

// carrier is a propagation.TextMapCarrier over record headers. As in HTTP, names are case-insensitive.
type carrier struct{ headers []client.Header }

// Get returns the value of the last header with the given name.
func (c *carrier) Get(name string) string {
	for _, h := range slices.Backward(c.headers) {
		if strings.EqualFold(h.Name, name) {
			return string(h.Value)
		}
	}
	return ""
}

// Set appends a header.
func (c *carrier) Set(name, value string) {
	c.headers = append(c.headers, client.Header{Name: name, Value: []byte(value)})
}

// Keys returns the names of the headers.
func (c *carrier) Keys() []string {
	names := make([]string, len(c.headers))
	for i, h := range c.headers {
		names[i] = h.Name
	}
	return names
}

// inject returns a copy of headers in which the trace context of ctx replaces any earlier one, such as that of a
// forwarded record. It returns headers itself if there is no trace context, or if the result would exceed a limit.
func inject(ctx context.Context, p propagation.TextMapPropagator, headers []client.Header) []client.Header {
	var added carrier
	if p.Inject(ctx, &added); len(added.headers) == 0 {
		return headers
	}
	fields := p.Fields()
	all := slices.DeleteFunc(slices.Clone(headers), func(h client.Header) bool {
		return slices.ContainsFunc(fields, func(field string) bool { return strings.EqualFold(field, h.Name) })
	})
	all = append(all, added.headers...)
	size := 0
	for _, h := range all {
		size += len(h.Name) + len(h.Value)
	}
	if len(all) > wire.MaxHeaders || size > wire.MaxHeaderBytes {
		return headers
	}
	return all
}
