package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/history"
)

// stream is a stream whose shard 0 has publishers and a subscriber.
type stream struct {
	name       string
	replicated bool
	shards     uint32
	trimmed    uint64 // the highest offset of any trim request
	reading    *history.Reading
}

func shardOf(stream string) history.Shard { return history.Shard{Stream: stream} }

// addStream starts a stream's clients. They use edge, which may be connected to a relay, or a client of their own.
func (w *workload) addStream(name, durability string, edge *client.Client) {
	r := w.r
	w.create(name, durability)
	s := &stream{name: name, replicated: durability == "Quorum", shards: 1}
	w.streams = append(w.streams, s)
	own := w.dial(r.brokers...)
	for range 1 + r.rand.IntN(2) {
		w.startPublisher(pick(r, own, edge), name, pick(r, 200*time.Millisecond, 600*time.Millisecond, 8*time.Second), nil)
	}
	s.reading = w.startSubscriber(pick(r, own, edge), name, len(w.streams) == 1)
	readings := []*history.Reading{s.reading}
	if s.replicated && zonesOf(r.t) > 0 {
		crowd := r.c.Dial(r.brokers, func(c *client.Config) {
			*c = w.clientConfig(r.brokers...)
			c.Zone = ""
		})
		for range 4 {
			readings = append(readings, w.startSubscriber(crowd, name, len(w.streams) == 1))
		}
	}
	w.checks = append(w.checks, func() {
		final := w.readFinal(name)
		if final.Oldest > s.trimmed {
			r.t.Errorf("%s begins at offset %d, but was trimmed only before %d", name, final.Oldest, s.trimmed)
		}
		if len(final.Records) == 0 || r.t.Failed() {
			return
		}
		last := slices.Max(slices.Collect(maps.Keys(final.Records)))
		r.within(syncLimit, "the subscriber of "+name+" catches up", func(context.Context) error {
			for _, reading := range readings {
				if next := reading.Next(); next <= last && !r.t.Failed() {
					return fmt.Errorf("it is at offset %d of %d", next, last)
				}
			}
			return nil
		})
	})
}

// startPublisher publishes small bursts. acked, if not nil, receives the acknowledged records.
func (w *workload) startPublisher(c *client.Client, stream string, maxPause time.Duration, acked func(history.ID)) {
	rng, cfg, maxBytes := w.r.fork(), client.PublisherConfig{Idempotent: w.r.oneIn(2)}, pick(w.r, 100, 100, 4000)
	w.publishBursts(c, stream, cfg, rng, maxPause, maxBytes, acked)
}

// startBulkPublisher publishes enough for placement to balance by traffic.
func (w *workload) startBulkPublisher(stream string) {
	w.publishBursts(w.client, stream, client.PublisherConfig{Idempotent: true}, w.r.fork(), 2*time.Second, 24<<10, nil)
}

func (w *workload) publishBursts(
	c *client.Client, stream string, cfg client.PublisherConfig, rng *rand.Rand, maxPause time.Duration, maxBytes int, acked func(history.ID),
) {
	var publisher *client.Publisher
	var id history.ID
	w.writers.repeat(rng, maxPause, func(ctx context.Context) {
		if publisher == nil {
			var err error
			if publisher, err = c.NewPublisher(clientName(stream), cfg); err != nil {
				w.r.t.Errorf("create a publisher: %v", err)
				return
			}
			id = history.ID{Source: w.history.Source(history.Source{Shard: shardOf(stream)})}
		}
		var waits []func() error
		for range 1 + rng.IntN(3) {
			id.Number++
			id, p := id, w.history.Publish(id)
			pending, err := publisher.Publish(ctx, client.Message{Payload: id.Payload(rng.IntN(maxBytes))})
			waits = append(waits, func() error {
				var receipt client.Receipt
				if err == nil {
					receipt, err = pending.Wait(ctx)
				}
				if settle(p, receipt.Offset, err); err == nil && acked != nil {
					acked(id)
				}
				return err
			})
		}
		var failed error
		for _, wait := range waits {
			failed = errors.Join(failed, wait())
		}
		if failed != nil { // a record with an unknown outcome may be stored after later ones, so they get a new source
			_ = publisher.Close(ctx)
			publisher = nil
		}
	})
}

// probe publishes one record.
func (w *workload) probe(ctx context.Context, c *client.Client, s *stream) error {
	id := history.ID{Source: w.history.Source(history.Source{Shard: shardOf(s.name)}), Number: 1}
	p := w.history.Publish(id)
	receipt, err := c.Publish(ctx, clientName(s.name), client.Message{Payload: id.Payload(0)})
	settle(p, receipt.Offset, err)
	return err
}

// startSubscriber reads a stream with one subscription, which must last the whole run.
func (w *workload) startSubscriber(c *client.Client, stream string, trimmed bool) *history.Reading {
	ctx := w.readers.ctx
	sub, err := c.Subscribe(ctx, clientName(stream), client.SubscribeConfig{Start: client.Earliest(), ResumeTimeout: time.Hour, SkipLost: trimmed})
	testkit.Must(w.r.t, err)
	reading := w.history.Reader(history.Reader{Name: "of " + stream, Shard: shardOf(stream), Lossy: trimmed, Start: sub.StartOffset()})
	w.readers.Go(func() {
		for {
			e, err := sub.Next(ctx)
			var id history.ID
			if err == nil {
				id, err = history.Parse(e.Payload)
			}
			if err != nil {
				if ctx.Err() == nil {
					w.r.t.Errorf("subscriber of %s: %v", stream, err)
				}
				return
			}
			reading.Deliver(e.Offset, id, e.Skipped, e.Gap)
		}
	})
	return reading
}

// trim removes some of the records that the subscriber of the first stream has received.
func (w *workload) trim() {
	s := w.streams[0]
	before := w.r.rand.Uint64N(s.reading.Next() + 1)
	s.trimmed = max(s.trimmed, before)
	ctx, cancel := context.WithTimeout(w.r.t.Context(), 3*time.Second)
	defer cancel()
	_, err := w.client.Trim(ctx, clientName(s.name), client.Trim{Before: before})
	w.r.logf("trim %s before %d: error %v", s.name, before, err)
}

// readFinal adds a stream's records to the history.
func (w *workload) readFinal(stream string) history.Final {
	final := history.Final{Shard: shardOf(stream), Via: "the leader", Records: map[uint64]history.ID{}}
	w.r.within(syncLimit, "read "+stream, func(ctx context.Context) error {
		for {
			events, next, err := w.client.Read(ctx, clientName(stream), client.ReadConfig{From: final.End})
			if trimmed, ok := errors.AsType[*client.CursorError](err); ok && trimmed.Available > final.End {
				final.Oldest, final.End = trimmed.Available, trimmed.Available
				continue
			}
			if err != nil || next == final.End {
				return err
			}
			for _, e := range events {
				final.Records[e.Offset], err = history.Parse(e.Payload)
				testkit.Must(w.r.t, err)
				if at := e.Metadata.Time; at.Before(w.began.Add(-time.Minute)) || time.Until(at) > time.Minute {
					w.r.t.Fatalf("the record at offset %d of %s has the time %v", e.Offset, stream, at)
				}
			}
			final.End = next
		}
	})
	w.history.Final(final)
	return final
}

// startRecreated publishes to a stream that is deleted and created again. Its offsets must keep increasing.
func (w *workload) startRecreated() {
	w.create(recreatedStream, "Quorum")
	var next uint64
	w.writers.repeat(w.r.fork(), time.Second, func(ctx context.Context) {
		receipt, err := w.client.Publish(ctx, clientName(recreatedStream), client.Message{Payload: []byte("x")})
		if err != nil {
			return
		}
		if receipt.Offset < next {
			w.r.t.Errorf("%s acknowledged offset %d after %d", recreatedStream, receipt.Offset, next-1)
		}
		next = receipt.Offset + 1
	})
}
