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
	"felix.dev/felix/internal/testkit/workload"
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
func (w *runLoad) addStream(name, durability string, edge *client.Client) {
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
func (w *runLoad) startPublisher(c *client.Client, stream string, maxPause time.Duration, acked func(history.ID)) {
	rng, idempotent, maxBytes := w.r.fork(), w.r.oneIn(2), pick(w.r, 100, 100, 4000)
	cfg := workload.PublisherConfig{Stream: stream, Client: client.PublisherConfig{Idempotent: idempotent}, MaxBytes: maxBytes, Acked: acked}
	w.publishBursts(c, cfg, rng, maxPause)
}

// startBulkPublisher publishes enough for placement to balance by traffic.
func (w *runLoad) startBulkPublisher(stream string) {
	cfg := workload.PublisherConfig{Stream: stream, Client: client.PublisherConfig{Idempotent: true}, MaxBytes: 24 << 10}
	w.publishBursts(w.client, cfg, w.r.fork(), 2*time.Second)
}

// publishBursts replaces the publisher after a failure, because a fault may outlast its retries.
func (w *runLoad) publishBursts(c *client.Client, cfg workload.PublisherConfig, rng *rand.Rand, maxPause time.Duration) {
	var publisher *workload.Publisher
	w.writers.repeat(rng, maxPause, func(ctx context.Context) {
		if publisher == nil {
			var err error
			if publisher, err = w.NewPublisher(c, cfg); err != nil {
				w.r.t.Errorf("create a publisher: %v", err)
				return
			}
		}
		if failures := publisher.Burst(ctx, 1+rng.IntN(3), rng); failures != nil {
			_ = publisher.Close(ctx)
			publisher = nil
		}
	})
}

// startSubscriber reads a stream with one subscription, which must last the whole run.
func (w *runLoad) startSubscriber(c *client.Client, stream string, trimmed bool) *history.Reading {
	ctx := w.readers.ctx
	sub, err := c.Subscribe(ctx, clientName(stream), client.SubscribeConfig{Start: client.Earliest(), ResumeTimeout: time.Hour, SkipLost: trimmed})
	testkit.Must(w.r.t, err)
	reading := w.Reader(history.Reader{Name: "of " + stream, Shard: shardOf(stream), Lossy: trimmed, Start: sub.StartOffset()})
	w.readers.Go(func() {
		if err := w.Receive(ctx, sub, reading); ctx.Err() == nil {
			w.r.t.Errorf("subscriber of %s: %v", stream, err)
		}
	})
	return reading
}

// trim removes some of the records that the subscriber of the first stream has received.
func (w *runLoad) trim() {
	s := w.streams[0]
	before := w.r.rand.Uint64N(s.reading.Next() + 1)
	s.trimmed = max(s.trimmed, before)
	ctx, cancel := context.WithTimeout(w.r.t.Context(), 3*time.Second)
	defer cancel()
	_, err := w.client.Trim(ctx, clientName(s.name), client.Trim{Before: before})
	w.r.logf("trim %s before %d: error %v", s.name, before, err)
}

// readFinal adds a stream's records to the history.
func (w *runLoad) readFinal(stream string) history.Final {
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
	w.Final(final)
	return final
}

// startRecreated publishes to a stream that is deleted and created again. Its offsets must keep increasing.
func (w *runLoad) startRecreated() {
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
