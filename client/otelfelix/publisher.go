package otelfelix

import (
	"context"
	"maps"
	"slices"
	"sync"

	"go.opentelemetry.io/otel/trace"

	"felix.dev/felix/client"
)

// Publisher is a client.Publisher that creates a send span for each record. The span ends when the record is
// acknowledged or fails.
type Publisher struct {
	*client.Publisher

	client *Client
	stream client.Stream

	mu      sync.Mutex
	batches map[<-chan struct{}]*tracedBatch // by the Done channel that a batch's records share; guarded by mu
}

// tracedBatch holds the open spans of one batch. The publisher's in-flight limit also limits their number.
type tracedBatch struct {
	sends []send        // guarded by Publisher.mu
	ended chan struct{} // closed when all spans have ended
}

type send struct {
	span    trace.Span
	pending *client.Pending
}

// NewPublisher calls client.Client.NewPublisher, and returns a publisher that traces its records.
func (c *Client) NewPublisher(s client.Stream, cfg client.PublisherConfig) (*Publisher, error) {
	p, err := c.Client.NewPublisher(s, cfg)
	if err != nil {
		return nil, err
	}
	return &Publisher{Publisher: p, client: c, stream: s, batches: map[<-chan struct{}]*tracedBatch{}}, nil
}

// Publish starts a send span and calls client.Publisher.Publish. It does not modify the caller's headers.
func (p *Publisher) Publish(ctx context.Context, m client.Message) (*client.Pending, error) {
	ctx, span := p.client.startSend(ctx, p.stream, &m)
	pending, err := p.Publisher.Publish(ctx, m)
	if err != nil || !span.IsRecording() {
		endSend(span, client.Receipt{}, err)
		return pending, err
	}
	done := pending.Done()
	p.mu.Lock()
	defer p.mu.Unlock()
	b := p.batches[done]
	if b == nil {
		b = &tracedBatch{ended: make(chan struct{})}
		p.batches[done] = b
		go p.endSpans(context.WithoutCancel(ctx), done, b)
	}
	b.sends = append(b.sends, send{span, pending})
	return pending, nil
}

// endSpans waits for a batch, which the client finishes within its PublishTimeout, and ends the batch's spans.
func (p *Publisher) endSpans(ctx context.Context, done <-chan struct{}, b *tracedBatch) {
	defer close(b.ended)
	<-done
	for sends := p.take(done, b); len(sends) > 0; sends = p.take(done, b) {
		for _, s := range sends {
			receipt, err := s.pending.Wait(ctx)
			endSend(s.span, receipt, err)
		}
	}
}

// take removes and returns a batch's spans. If there are none, it removes the batch.
func (p *Publisher) take(done <-chan struct{}, b *tracedBatch) []send {
	p.mu.Lock()
	defer p.mu.Unlock()
	sends := b.sends
	if b.sends = nil; len(sends) == 0 {
		delete(p.batches, done)
	}
	return sends
}

// Close calls client.Publisher.Close, and returns when the spans of all earlier publishes have ended.
func (p *Publisher) Close(ctx context.Context) error {
	err := p.Publisher.Close(ctx) // finishes every batch, even if ctx ends
	p.mu.Lock()
	batches := slices.Collect(maps.Values(p.batches))
	p.mu.Unlock()
	for _, b := range batches {
		<-b.ended
	}
	return err
}
