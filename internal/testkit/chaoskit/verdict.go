//go:build chaos

package chaoskit

import (
	"context"
	"fmt"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/history"
	"felix.dev/felix/internal/testkit/workload"
)

// Finish stops the publishers, waits for the subscribers to catch up, rereads every shard through every running broker
// and checks the history.
func (w *Load) Finish() {
	w.t.Helper()
	for _, p := range w.publishers {
		p.quit.Store(true)
	}
	w.Cluster.Wait("the publishers have stopped", &w.publishing)
	w.check()
	if w.AckCount() == 0 {
		w.t.Error("got no acknowledgement, want at least one")
	}
	var shards []history.Shard
	for stream, count := range w.shards {
		for i := range count {
			shards = append(shards, history.Shard{Stream: stream, Number: i})
		}
	}
	ends := map[history.Shard]uint64{}
	for _, s := range shards {
		ends[s] = w.publishSentinel(s) + 1
	}
	for _, m := range w.Cluster.Members {
		if !m.Running() {
			continue
		}
		for _, s := range shards {
			w.readBack(s, ends[s], m)
		}
	}
	for _, r := range w.readers {
		w.Until("a subscriber has reached the end", func() bool { return r.Next() >= ends[r.Shard()] || r.Stopped() })
	}
	w.check()
	w.fail(nil)
	w.Cluster.Wait("the subscribers have stopped", &w.reading)
	w.rec.Verify()
}

// publishSentinel publishes a final record to a shard and returns its offset. A publish with an unknown outcome may
// still be stored after it. Only the long-lived subscriptions see such records.
func (w *Load) publishSentinel(s history.Shard) uint64 {
	w.t.Helper()
	cfg := workload.PublisherConfig{Stream: s.Stream, Shards: w.shards[s.Stream], Client: client.PublisherConfig{Idempotent: true}}
	p, err := w.rec.NewPublisher(w.Cluster.Dial(w.Cluster.anyRunning()), cfg)
	testkit.Must(w.t, err)
	var key []byte
	if cfg.Shards > 1 {
		key = keyOf(s.Number, cfg.Shards)
	}
	ctx, cancel := context.WithTimeout(w.ctx, WaitTimeout)
	defer cancel()
	offset, err := p.Begin(ctx, key, 0)()
	if err != nil {
		w.t.Fatalf("%s: publish the last record: %v (%v)", s, err, context.Cause(ctx))
	}
	return offset
}

// readBack reads a shard up to end through one broker.
func (w *Load) readBack(s history.Shard, end uint64, via Member) {
	w.t.Helper()
	trims := w.Trims[s.Stream]
	ctx, cancel := context.WithTimeoutCause(w.ctx, WaitTimeout, fmt.Errorf("not within %s", WaitTimeout))
	defer cancel()
	sub, err := w.Cluster.Attach(ctx, w.Cluster.Dial(via), s.Stream, client.SubscribeConfig{
		Start: client.Earliest(), Shard: s.Number, ResumeTimeout: WaitTimeout, SkipLost: trims,
	})
	if err != nil {
		w.t.Fatalf("%s: read back through %s: %v", s, via.NodeID(), err)
	}
	defer func() { _ = sub.Close() }()
	final := history.Final{Shard: s, Via: via.NodeID(), End: end, Records: map[uint64]history.ID{}}
	if trims {
		final.Oldest = sub.StartOffset()
	}
	for next := sub.StartOffset(); next < end; {
		events, err := sub.NextBatch(ctx)
		if err != nil {
			w.t.Fatalf("%s: read back through %s at %d of %d: %v (%v)", s, via.NodeID(), next, end, err, context.Cause(ctx))
		}
		for i := range events {
			e := &events[i]
			id, err := history.Parse(e.Payload)
			if err != nil || e.Offset != next+e.Skipped+e.Gap || e.Gap > 0 && !trims {
				w.t.Fatalf("%s: read back through %s: offset %d, hidden %d, gap %d, when %d was next: %v", s, via.NodeID(), e.Offset, e.Skipped, e.Gap, next, err)
			}
			if e.Gap > 0 { // retention removed records first
				final.Oldest = e.Offset
				clear(final.Records)
			}
			final.Records[e.Offset] = id
			next = e.Offset + 1
		}
		final.End = max(end, next)
	}
	w.rec.Final(final)
}

// keyOf returns a key that routes to the shard.
func keyOf(shard, shards uint32) []byte {
	for i := 0; ; i++ {
		if key := fmt.Append(nil, i); wire.ShardOf(key, true, shards, wire.RoutingModulo) == shard {
			return key
		}
	}
}
