package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/base/sleep"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/kafkatest"
	"felix.dev/felix/internal/testkit/simcluster"
)

func (s *storage) startClients() {
	if s.oneIn(2) { // without a subscriber, compressed batches bypass the tail ring
		s.startSubscriber(0)
	}
	s.startFetcher(0)
	s.startPublisher()
	s.startProducer()
	rng := s.fork()
	s.load.readers.repeat(rng, 4*time.Second, func(ctx context.Context) {
		_, _ = s.replay(ctx, "a read", s.load.client, rng.Uint64N(2)*rng.Uint64N(s.acknowledgedEnd()+1)) // faults may fail it
	})
	if s.model.purges {
		pauses := rand.New(rand.NewPCG(1, 0))
		s.load.readers.repeat(pauses, time.Second, func(ctx context.Context) {
			pause := time.Duration(1 + pauses.Int64N(int64(3*shortTombstones)))
			_, _ = s.replayWithPause(ctx, "a slow read", s.load.client, 0, pause) // it may fail, but must not miss a deletion
		})
	}
	time.Sleep(2 * time.Second) // for the first records
}

// startSomeFollowers starts each kind of follower with a chance of one in n, usually inside a batch.
func (s *storage) startSomeFollowers(n int) {
	for _, start := range []func(from uint64){s.startSubscriber, s.startKeyedSubscriber, s.startFetcher, s.startConsumer, s.startHTTPReader} {
		if fraction := s.rand.Float64(); s.oneIn(n) {
			start(s.trimmed + uint64(fraction*float64(s.acknowledgedEnd()-s.trimmed)))
		}
	}
}

func (s *storage) updateOf(e *client.Event) update {
	if e.Gap > 0 || e.Metadata.Tombstone() != (len(e.Payload) == 0) {
		s.t.Errorf("record %d: got a gap of %d, tombstone %t and %d bytes, want no gap and either a tombstone or a value",
			e.Offset, e.Gap, e.Metadata.Tombstone(), len(e.Payload))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	got := [2]int64{e.Metadata.Time.UnixMicro(), e.Metadata.ProducerTime.UnixMicro()}
	if want, seen := s.times[e.Offset]; seen && got != want {
		s.t.Errorf("append and producer time of record %d: got %d, want %d as in an earlier read", e.Offset, got, want)
	}
	s.times[e.Offset] = got
	return update{e.Offset, string(e.Metadata.Key), string(e.Payload)}
}

// replay reads from an offset or the oldest one to the end, and keeps the result for checkReplays.
func (s *storage) replay(ctx context.Context, reader string, c *client.Client, from uint64) (*replay, error) {
	return s.replayWithPause(ctx, reader, c, from, 0)
}

// replayWithPause is like replay. If the pause after the first page is not 0, the reader uses a horizon.
func (s *storage) replayWithPause(ctx context.Context, reader string, c *client.Client, from uint64, pause time.Duration) (*replay, error) {
	var horizon *client.Horizon
	if pause > 0 {
		horizon = new(client.Horizon)
	}
	r, began := &replay{reader: reader + " at " + timestamp(), from: from, end: from}, time.Now()
	for {
		events, next, err := c.Read(ctx, clientName(tableStream), client.ReadConfig{From: r.end, MaxRecords: 50, Horizon: horizon})
		if removed, ok := errors.AsType[*client.CursorError](err); ok && removed.Available > r.end {
			r.from, r.end, r.updates = removed.Available, removed.Available, nil
			continue
		}
		if err != nil {
			return nil, err
		}
		if next == r.end {
			break
		}
		for i := range events {
			r.updates = append(r.updates, s.updateOf(&events[i]))
		}
		_ = sleep.For(ctx, pause) // the next read reports a cancellation
		r.end, pause = next, 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.from > max(from, s.trimmed) {
		s.t.Errorf("oldest offset of %s: got %d, want at most %d", r.reader, r.from, s.trimmed)
	}
	r.atOnce, s.replays = horizon != nil || time.Since(began) < shortTombstones/2, append(s.replays, r)
	return r, nil
}

// follow adds a reader that runs until the end.
func (s *storage) follow(reader string, from uint64) *replay {
	r := &replay{reader: fmt.Sprintf("%s from offset %d at %s", reader, from, timestamp()), from: from, end: from}
	s.logf("start %s", r.reader)
	s.follows = append(s.follows, r)
	return r
}

func (s *storage) receive(r *replay, u update) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r.updates, r.end = append(r.updates, u), u.offset+1
}

func (s *storage) advance(r *replay, end uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r.end = max(r.end, end)
}

func (s *storage) startSubscriber(from uint64) {
	s.subscribe(s.follow("the subscriber", from), client.SubscribeConfig{})
}

func (s *storage) startKeyedSubscriber(from uint64) {
	prefix := pick(s.run, "kafka", "kafka0/", "native2/") // only prefixes that end with a separator are indexed
	r := s.follow("the subscriber of "+prefix, from)
	r.prefix = prefix
	s.subscribe(r, client.SubscribeConfig{Keys: client.KeysAndPrefixes(nil, []string{prefix}), OnPosition: func(end uint64) { s.advance(r, end) }})
}

func (s *storage) subscribe(r *replay, cfg client.SubscribeConfig) {
	ctx := s.load.readers.ctx
	cfg.Start, cfg.Metadata, cfg.ResumeTimeout = client.At(r.from), true, time.Hour
	var sub *client.Subscription
	s.within(syncLimit, "start "+r.reader, func(context.Context) (err error) {
		sub, err = s.load.edge.Subscribe(ctx, clientName(tableStream), cfg)
		return err
	})
	s.load.readers.Go(func() {
		for {
			e, err := sub.Next(ctx)
			if c, ok := errors.AsType[*client.CursorError](err); ok && c.Reason == wire.CursorPurged && s.model.purges {
				cfg.Start, cfg.ResumeTimeout = client.At(sub.Position()), client.ResumeForever
				if sub, err = s.load.edge.Subscribe(ctx, clientName(tableStream), cfg); err == nil {
					continue
				}
			}
			if err != nil {
				if ctx.Err() == nil {
					s.t.Errorf("%s: %v", r.reader, err)
				}
				return
			}
			s.receive(r, s.updateOf(&e))
		}
	})
}

func (s *storage) startFetcher(from uint64) {
	r := s.follow("the Kafka fetcher", from)
	s.kafka.repeat(&s.load.readers, "fetcher", func(ctx context.Context, c *kafkatest.Client, _ *rand.Rand) error {
		records, _, err := c.Fetch(ctx, tablePartition, int64(r.end), time.Second)
		for _, record := range records {
			s.receive(r, update{uint64(record.Offset), string(record.Key), string(record.Value)})
		}
		return err
	})
}

// awaitFollowers starts readers of the history, and stops all readers once they have the newest record.
func (s *storage) awaitFollowers() {
	s.startSubscriber(s.trimmed)
	s.startFetcher(s.trimmed)
	s.startSomeFollowers(2)
	end := s.acknowledgedEnd()
	s.within(syncLimit, "the readers reach the end", func(context.Context) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if i := slices.IndexFunc(s.follows, func(r *replay) bool { return r.end < end }); i >= 0 {
			return fmt.Errorf("position of %s: got %d, want %d", s.follows[i].reader, s.follows[i].end, end)
		}
		return nil
	})
	s.load.readers.stop()
}

// compressedForm returns a batch's compressed records, or "" if it is plain.
func compressedForm(b *kmsg.RecordBatch) string {
	if b.Attributes&7 == 0 {
		return ""
	}
	return string(b.Records)
}

// checkStoredBatches requires a restored broker to return the producer's compressed bytes, unless compaction may have
// rewritten the batch. They have then survived replication, the run's moves and the backup.
func (s *storage) checkStoredBatches(n *simcluster.Node) {
	if s.load.edge != s.load.client { // a relay expands batches
		return
	}
	c := &kafkatest.Client{User: simcluster.Tenant, Token: s.c.Token, Dial: func(ctx context.Context) (net.Conn, error) {
		return s.c.Net.Host(simcluster.ClientHost).DialContext(ctx, "tcp", n.Config.Kafka.Listen)
	}}
	defer c.Close()
	for offset, sent := range s.produced {
		forms := sent.forms
		if offset < s.trimmed || offset >= s.backedUp || slices.Contains(forms, "") || !s.model.retainsAll(offset, sent.count) {
			continue
		}
		response, err := c.FetchRaw(s.t.Context(), tablePartition, int64(offset), 0)
		testkit.Must(s.t, err)
		var b kmsg.RecordBatch
		testkit.Must(s.t, b.ReadFrom(response.RecordBatches))
		if !slices.Contains(forms, compressedForm(&b)) {
			s.t.Fatalf("fetch the batch at %d: got codec %d and %.40x, want one of %.40x", offset, b.Attributes&7, b.Records, forms)
		}
	}
}
