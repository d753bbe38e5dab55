package workload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit/history"
)

// Settle records the outcome of a write that used ctx. Any error promises that nothing was stored, unless it reports an
// unknown outcome or only that the wait has ended.
func Settle(ctx context.Context, p history.Published, offset uint64, err error) {
	interrupted := errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
	switch {
	case err == nil:
		p.Acked(offset)
	case errors.Is(err, client.ErrOutcomeUnknown), interrupted && (ctx.Err() != nil || !errors.Is(err, client.ErrRetryable)):
		p.Unknown()
	default:
		p.Refused()
	}
}

// Probe publishes one record to shard 0 of a stream.
func (w *Workload) Probe(ctx context.Context, c *client.Client, stream string) error {
	id := history.ID{Source: w.Source(history.Source{Shard: history.Shard{Stream: stream}}), Number: 1}
	p := w.Publish(id)
	receipt, err := c.Publish(ctx, Stream(stream), client.Message{Payload: id.Payload(0)})
	Settle(ctx, p, receipt.Offset, err)
	return err
}

// PublisherConfig configures a Publisher.
type PublisherConfig struct {
	Stream string
	// Shards is the number of shards to spread keyed records over. Defaults to 1, where records have no key.
	Shards uint32
	Client client.PublisherConfig
	// MaxBytes limits the random size of the records in a burst.
	MaxBytes int
	// Unordered allows the records of one burst to be stored in any order.
	Unordered bool
	// Acked, if not nil, receives each acknowledged record.
	Acked func(history.ID)
}

// Publisher publishes numbered records and records their outcomes.
type Publisher struct {
	w         *Workload
	cfg       PublisherConfig
	publisher *client.Publisher
	last      []history.ID // the newest record of each shard, or zero if the next one needs a new source
}

// NewPublisher returns a publisher that uses c.
func (w *Workload) NewPublisher(c *client.Client, cfg PublisherConfig) (*Publisher, error) {
	publisher, err := c.NewPublisher(Stream(cfg.Stream), cfg.Client)
	if err != nil {
		return nil, err
	}
	return &Publisher{w, cfg, publisher, make([]history.ID, max(cfg.Shards, 1))}, nil
}

// Close closes the client's publisher.
func (p *Publisher) Close(ctx context.Context) error { return p.publisher.Close(ctx) }

// Begin starts to publish a record, without a key if key is nil. The result waits for the outcome, on any goroutine.
func (p *Publisher) Begin(ctx context.Context, key []byte, size int) (wait func() (offset uint64, err error)) {
	shard := wire.ShardOf(key, key != nil, uint32(len(p.last)), wire.RoutingModulo)
	if p.last[shard].Number == 0 {
		p.last[shard].Source = p.w.Source(history.Source{
			Shard: history.Shard{Stream: p.cfg.Stream, Number: shard}, Repeats: p.cfg.Client.AtLeastOnce, Unordered: p.cfg.Unordered,
		})
	}
	p.last[shard].Number++
	id := p.last[shard]
	published := p.w.Publish(id)
	pending, err := p.publisher.Publish(ctx, client.Message{Key: key, Payload: id.Payload(size)})
	return func() (uint64, error) {
		var receipt client.Receipt
		if err == nil {
			receipt, err = pending.Wait(ctx)
		}
		Settle(ctx, published, receipt.Offset, err)
		if err == nil && p.cfg.Acked != nil {
			p.cfg.Acked(id)
		}
		return receipt.Offset, err
	}
}

// Burst publishes n records at once, waits for their outcomes and returns the errors.
func (p *Publisher) Burst(ctx context.Context, n int, rng *rand.Rand) (failures []error) {
	waits := make([]func() (uint64, error), n)
	for i := range waits {
		var key []byte
		if len(p.last) > 1 {
			key = fmt.Append(nil, rng.IntN(1000))
		}
		waits[i] = p.Begin(ctx, key, rng.IntN(p.cfg.MaxBytes))
	}
	for _, wait := range waits {
		if _, err := wait(); err != nil {
			failures = append(failures, err)
		}
	}
	if failures != nil { // a record with an unknown outcome may be stored after later ones, so they get a new source
		clear(p.last)
	}
	return failures
}
