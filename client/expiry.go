package client

import (
	"errors"
	"fmt"
	"time"

	"felix.dev/felix/broker/wire"
)

// arm makes sure that batches are looked at before the first one is overdue. The lock is held.
func (p *Publisher) arm() {
	if !p.armed {
		p.armIn(p.client.cfg.PublishTimeout)
	}
}

func (p *Publisher) armIn(d time.Duration) {
	p.armed = true
	if p.expiry == nil {
		p.expiry = time.AfterFunc(d, p.expire)
	} else {
		p.expiry.Reset(d)
	}
}

// expire settles what is overdue.
func (p *Publisher) expire() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.armed = false
	if p.life.Err() != nil {
		return
	}
	timeout := p.client.cfg.PublishTimeout
	now := time.Now()
	oldest := now
	left := false
	for _, q := range p.queues {
		q.expire(now.Add(-timeout))
		for _, b := range q.batches {
			if b != nil {
				left = true
				if b.created.Before(oldest) {
					oldest = b.created
				}
			}
		}
	}
	if left {
		p.armIn(max(timeout-now.Sub(oldest), time.Millisecond))
	}
}

// expire settles the batches of a publish queue that were made before since. The lock is held.
func (q *publishQueue) expire(since time.Time) {
	p := q.p
	err := fmt.Errorf("no response within %v", p.client.cfg.PublishTimeout)
	if !q.writing.IsZero() && q.writing.Before(since) {
		// The broker has not read for as long: a new stream may be better off.
		q.stream.fail(err)
	}
	for _, b := range q.unfinished(len(q.batches)) {
		if b.created.After(since) || q.queueIndex(b) < 0 {
			continue
		}
		switch {
		case b.sent == 0:
			q.finish(b, &Error{Code: wire.CodeShardUnavailable, Retry: wire.RetryNow, Message: "the records could not be sent", Err: errors.Join(err, q.trouble)})
		case p.cfg.Idempotent:
			// It may be stored or not, and so may those behind it. Nothing can follow it under this producer.
			if e := q.newEpoch(unknownOutcome(q.withLastFailure(err))); q.stream != nil {
				q.stream.fail(e)
			}
		default:
			if q.queueIndex(b) < q.next {
				q.late++
			}
			q.finish(b, unknownOutcome(err))
		}
	}
}

// withLastFailure adds the reason for the retries, as text only: its retry class does not apply to an unknown outcome.
func (q *publishQueue) withLastFailure(err error) error {
	if q.trouble == nil {
		return err
	}
	return fmt.Errorf("%w; last failure: %s", err, q.trouble.Error())
}

// queueIndex is where a batch is in the queue, -1 if it is finished. The lock is held.
func (q *publishQueue) queueIndex(b *batch) int {
	if b.id < q.base || b.id-q.base >= uint64(len(q.batches)) || q.batches[b.id-q.base] != b {
		return -1
	}
	return int(b.id - q.base)
}
