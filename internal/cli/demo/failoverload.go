package demo

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"time"

	"felix.dev/felix/client"
)

// A publisher has at most publishWindow publishes in flight, and sends publishWindow records every burstInterval.
// Publishing at full speed would measure the host's load instead of the failover.
const (
	publishWindow = 64
	burstInterval = 50 * time.Millisecond
)

// errLoadFinished is the cancellation cause when the load ends normally.
var errLoadFinished = errors.New("enough")

// seqPublisher is an idempotent publisher of consecutive numbers, starting at 1.
type seqPublisher struct {
	name string
	// source is the publisher's ID, with which each of its records starts.
	source uint32
	size   int
	pub    *client.Publisher

	mu sync.Mutex
	// mu guards the remaining fields.
	published, acked uint64
	failed           uint64
	// firstAckAt is when the first record published later than the since field was acknowledged.
	since, firstAckAt time.Time
	// lastAckAt is the time of the latest acknowledgement, and longestPause the longest interval between two of them.
	lastAckAt    time.Time
	longestPause time.Duration
}

func (p *seqPublisher) open(c *client.Client, stream client.Stream) (err error) {
	p.pub, err = c.NewPublisher(stream, client.PublisherConfig{Idempotent: true, MaxBatchRecords: 1, MaxInflight: publishWindow})
	return err
}

type inflightRecord struct {
	at      time.Time
	pending *client.Pending
}

// run publishes until the stop channel is closed, and then waits for all acknowledgements.
func (p *seqPublisher) run(ctx context.Context, stop <-chan struct{}) error {
	inflight := make(chan inflightRecord, 2*publishWindow)
	var acks sync.WaitGroup
	acks.Go(func() { p.countAcks(ctx, inflight) })
	defer acks.Wait()
	defer close(inflight)
	tick := time.NewTicker(burstInterval)
	defer tick.Stop()
	payload := make([]byte, p.size)
	for n := uint64(1); ; n++ {
		if n%publishWindow == 1 {
			select {
			case <-tick.C:
			case <-stop:
				return p.pub.Flush(ctx)
			case <-ctx.Done():
				return nil
			}
		}
		binary.BigEndian.PutUint64(payload, uint64(p.source))
		binary.BigEndian.PutUint64(payload[minRecordSize:], n)
		pending, err := p.pub.Publish(ctx, client.Message{Payload: payload})
		if err != nil {
			if ctx.Err() != nil {
				return nil
			}
			return fmt.Errorf("%s: %w", p.name, err)
		}
		p.mu.Lock()
		p.published = n
		p.mu.Unlock()
		inflight <- inflightRecord{time.Now(), pending}
	}
}

func (p *seqPublisher) countAcks(ctx context.Context, inflight <-chan inflightRecord) {
	for s := range inflight {
		_, err := s.pending.Wait(ctx)
		now := time.Now()
		p.mu.Lock()
		if err != nil {
			p.failed++
		} else {
			p.acked++
			if !p.lastAckAt.IsZero() {
				p.longestPause = max(p.longestPause, now.Sub(p.lastAckAt))
			}
			p.lastAckAt = now
			if p.firstAckAt.IsZero() && s.at.After(p.since) {
				p.firstAckAt = now
			}
		}
		p.mu.Unlock()
	}
}

// ackedSince returns the delay from the given time to the first acknowledgement of a record published after it, or 0 if
// there is none yet. The first call with a new time starts the measurement.
func (p *seqPublisher) ackedSince(at time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.since.Equal(at) {
		p.since, p.firstAckAt = at, time.Time{}
	}
	if p.firstAckAt.IsZero() {
		return 0
	}
	return p.firstAckAt.Sub(at)
}

func (p *seqPublisher) outstanding() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return int(p.published - p.acked - p.failed)
}

func (p *seqPublisher) counts() (published, acked, failed uint64, longest time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.published, p.acked, p.failed, p.longestPause
}

// seqChecker subscribes to the stream and counts duplicated and missing records. A reordered record counts as both.
type seqChecker struct {
	name       string
	publishers []*seqPublisher
	sub        *client.Subscription

	mu sync.Mutex
	// mu guards the remaining fields.
	next                          map[uint32]uint64 // next expected number from each publisher; a missing entry means 1
	received, duplicates, missing uint64
	resumes                       int
}

func (c *seqChecker) subscribe(ctx context.Context, from *client.Client, stream client.Stream) (err error) {
	c.next = map[uint32]uint64{}
	c.sub, err = from.Subscribe(ctx, stream, client.SubscribeConfig{
		Start: client.Earliest(),
		OnResumed: func(client.Resumed) {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.resumes++
		},
	})
	return err
}

func (c *seqChecker) close() { _ = c.sub.Close() } // Close never fails

// readUntilCaughtUp reads until it has received every acknowledged record or ctx ends.
func (c *seqChecker) readUntilCaughtUp(ctx context.Context, publishers []*seqPublisher) error {
	for !c.caughtUp(publishers) {
		events, err := c.sub.NextBatch(ctx)
		if err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		c.mu.Lock()
		for _, e := range events {
			c.observe(e.Payload)
		}
		c.mu.Unlock()
	}
	return nil
}

// observe counts one record. The caller holds mu.
func (c *seqChecker) observe(payload []byte) {
	if len(payload) < 2*minRecordSize {
		return
	}
	source, n := uint32(binary.BigEndian.Uint64(payload)), binary.BigEndian.Uint64(payload[minRecordSize:])
	due := max(c.next[source], 1)
	c.received++
	if n < due {
		c.duplicates++
		return
	}
	c.missing += n - due
	c.next[source] = n + 1
}

// caughtUp reports whether, for every publisher, the last record whose publish has completed has arrived.
func (c *seqChecker) caughtUp(publishers []*seqPublisher) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range publishers {
		_, acked, failed, _ := p.counts()
		if c.next[p.source] <= acked+failed {
			return false
		}
	}
	return true
}

// lost returns the number of acknowledged records that have not arrived.
func (c *seqChecker) lost() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.missing
	for _, p := range c.publishers {
		if _, acked, _, _ := p.counts(); max(c.next[p.source], 1) <= acked {
			n += acked + 1 - max(c.next[p.source], 1)
		}
	}
	return n
}
