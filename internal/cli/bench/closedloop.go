package bench

import (
	"context"
	"errors"
	"fmt"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/base/sleep"
)

// ackCounts counts the responses that a closed-loop publisher has received.
type ackCounts struct {
	acked   int64
	retried int64 // number of retryable rejections, after which the record was published again
}

type inflightRecord struct {
	pending *client.Pending
	sent    time.Duration
	seq     uint64
}

// closedLoop publishes with a limited number of records in flight, and measures the latency of each acknowledgement.
func (p *publisher) closedLoop(ctx context.Context, inflight int, l phaseLimit) (ackCounts, error) {
	var a ackCounts
	ring := make([]inflightRecord, inflight)
	first, completed := p.seq, p.seq // ring contains the sequence numbers [completed, p.seq)
	awaitOldest := func() error {
		err := p.awaitAck(ctx, &ring[completed%uint64(inflight)], &a)
		completed++
		return err
	}
	for p.seq-first < l.records || time.Now().Before(l.until) {
		if p.seq-completed == uint64(inflight) {
			if err := awaitOldest(); err != nil {
				return a, err
			}
		}
		f := inflightRecord{seq: p.seq, sent: p.clock.now()}
		var err error
		if f.pending, err = p.publishAsync(ctx, f.seq); err != nil {
			return a, err
		}
		ring[p.seq%uint64(inflight)] = f
		p.seq++
	}
	for completed < p.seq {
		if err := awaitOldest(); err != nil {
			return a, err
		}
	}
	return a, nil
}

func (p *publisher) publishAsync(ctx context.Context, seq uint64) (*client.Pending, error) {
	p.pattern.write(p.buf, record{seq: seq, publisher: p.id})
	pending, err := p.pub.Publish(ctx, p.message(seq))
	if err != nil {
		return nil, fmt.Errorf("bench: publish: %w", err)
	}
	return pending, nil
}

// awaitAck waits for a record's acknowledgement. It republishes the record after a retryable rejection, which
// can reorder it in the stream.
func (p *publisher) awaitAck(ctx context.Context, f *inflightRecord, a *ackCounts) error {
	for {
		_, err := f.pending.Wait(ctx)
		if err == nil {
			a.acked++
			p.clock.record(int(p.id), stamp{scheduledAt: f.sent}, p.clock.now())
			return nil
		}
		if !errors.Is(err, client.ErrRetryable) {
			return fmt.Errorf("bench: publish: %w", err)
		}
		a.retried++
		if err := sleep.For(ctx, retryAfter(err)); err != nil {
			return err
		}
		if f.pending, err = p.publishAsync(ctx, f.seq); err != nil {
			return err
		}
	}
}
