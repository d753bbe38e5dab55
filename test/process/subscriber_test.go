//go:build chaos

package process

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit/chaoskit"
	"felix.dev/felix/internal/testkit/history"
	"felix.dev/felix/internal/testkit/workload"
)

// subscriber is a subscription that lasts for the whole test.
type subscriber struct {
	at     history.Shard
	skips  bool // records may be removed before it receives them
	slow   bool
	next   atomic.Uint64 // offset of the next event
	target atomic.Uint64 // the offset to stop at, or 0 until it is known

	lagged, lost, gaps atomic.Int64
}

// follow starts the subscribers, which resume after every fault.
func (l *load) follow(rng *rand.Rand) {
	l.t.Helper()
	for _, f := range []*subscriber{
		{at: history.Shard{Stream: streamLog, Number: 0}},
		{at: history.Shard{Stream: streamLog, Number: 0}, slow: true},
		{at: history.Shard{Stream: streamKept, Number: 0}, skips: true},
		{at: history.Shard{Stream: streamKept, Number: 0}, skips: true, slow: true},
		{at: history.Shard{Stream: streamSoon, Number: 0}},
		{at: history.Shard{Stream: streamKeyed, Number: 0}},
		{at: history.Shard{Stream: streamKeyed, Number: 1}},
		{at: history.Shard{Stream: streamMem, Number: 0}, skips: true},
	} {
		c := l.p.dial(func(c *client.Config) {
			if f.slow {
				c.StreamWindow = 16 << 10
			}
		})
		sub, err := c.Subscribe(l.ctx, workload.Stream(f.at.Stream), client.SubscribeConfig{
			Start: client.Earliest(), Shard: f.at.Number, SkipLost: f.skips,
			OnLagged: func(uint64, uint64) { f.lagged.Add(1) },
			OnLost:   func(error) { f.lost.Add(1) },
		})
		if err != nil {
			l.t.Fatal(err)
		}
		f.next.Store(sub.StartOffset())
		l.followers = append(l.followers, f)
		pauses := rand.New(rand.NewPCG(rng.Uint64(), 0))
		l.reading.Go(func() {
			if err := f.run(l.ctx, sub, l.ledgers[f.at], pauses); err != nil && l.ctx.Err() == nil {
				l.fail(fmt.Errorf("%s, a reader at offset %d: %w", f.at, f.next.Load(), err))
			}
		})
	}
}

func (f *subscriber) run(ctx context.Context, sub *client.Subscription, l *ledger, pauses *rand.Rand) error {
	pace := time.NewTimer(0)
	defer pace.Stop()
	for {
		// Until it has a target, a slow subscriber occasionally pauses long enough to be ended for lagging.
		if f.slow && f.target.Load() == 0 && pauses.IntN(50) == 0 {
			pace.Reset(time.Duration(pauses.IntN(400)) * time.Millisecond)
			select {
			case <-pace.C:
			case <-ctx.Done():
				return nil
			}
		}
		events, err := sub.NextBatch(ctx)
		if err != nil {
			return err
		}
		for i := range events {
			next, err := checkEvent(l, &events[i], f.next.Load(), f.skips)
			if err != nil {
				return err
			}
			if events[i].Gap > 0 {
				f.gaps.Add(1)
			}
			f.next.Store(next)
		}
	}
}

// checkEvent checks one event against the subscriber's position and the ledger.
func checkEvent(l *ledger, e *client.Event, next uint64, skips bool) (after uint64, err error) {
	switch {
	case !e.HasOffset:
		return next, fmt.Errorf("an event without an offset")
	case e.Skipped > 0:
		return next, fmt.Errorf("offset %d: %d hidden records, there should be none", e.Offset, e.Skipped)
	case e.Gap > 0 && !skips, e.Offset != next+e.Gap:
		return next, fmt.Errorf("got offset %d with a gap of %d", e.Offset, e.Gap)
	}
	i, err := history.Parse(e.Payload)
	if err != nil {
		return next, fmt.Errorf("offset %d: %w", e.Offset, err)
	}
	return e.Offset + 1, l.saw(i, e.Offset)
}

// readBack reads [from, to) of a shard with a new subscription and checks it against the ledger.
func (l *load) readBack(at history.Shard, from, to uint64) {
	l.t.Helper()
	if from >= to {
		return
	}
	ctx, cancel := context.WithTimeoutCause(l.ctx, chaoskit.WaitTimeout, fmt.Errorf("not within %s", chaoskit.WaitTimeout))
	defer cancel()
	// Gaps are allowed only where records can be removed concurrently.
	skips := at.Stream == streamKept || at.Stream == streamMem
	c := l.p.dial()
	defer c.Close()
	sub, err := c.Subscribe(ctx, workload.Stream(at.Stream), client.SubscribeConfig{Start: client.Earliest(), Shard: at.Number, SkipLost: skips})
	if skips && err == nil {
		from = sub.StartOffset()
	} else if err == nil {
		_ = sub.Close()
		sub, err = c.Subscribe(ctx, workload.Stream(at.Stream), client.SubscribeConfig{Start: client.At(from), Shard: at.Number})
	}
	if err != nil {
		l.t.Fatalf("%s: read back from %d: %v", at, from, err)
	}
	for next := from; next < to; {
		events, err := sub.NextBatch(ctx)
		for i := 0; i < len(events) && err == nil; i++ {
			next, err = checkEvent(l.ledgers[at], &events[i], next, skips)
		}
		if err != nil {
			l.t.Fatalf("%s: read back [%d,%d) at %d: %v (%v)", at, from, to, next, err, context.Cause(ctx))
		}
	}
}
