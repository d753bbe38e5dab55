package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/test/kube/e2e/ledger"
)

// maxInflight limits a publisher's unacknowledged records. It is large enough not to block during the longest outage.
const maxInflight = 1 << 15

// publish runs all publishers until the run is stopped or they reach the --once count.
func (r *run) publish(ctx context.Context, c *client.Client, stream client.Stream, ended <-chan error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	over := make(chan struct{})
	defer close(over)
	go func() { // stop the run if a subscriber fails
		select {
		case err := <-ended:
			cancel(fmt.Errorf("a reader ended: %w", err))
		case <-over:
		}
	}()
	var publishers sync.WaitGroup
	errs := make([]error, r.publishers)
	for i := range r.publishers {
		publishers.Go(func() { errs[i] = r.runPublisher(ctx, c, stream, i) })
	}
	publishers.Wait()
	if err := context.Cause(ctx); err != nil {
		return err
	}
	return errors.Join(errs...)
}

func (r *run) runPublisher(ctx context.Context, c *client.Client, stream client.Stream, id int) error {
	pub, err := c.NewPublisher(stream, client.PublisherConfig{Idempotent: true, MaxInflight: maxInflight, MaxInflightBytes: maxInflight * r.size})
	if err != nil {
		return err
	}
	unacked := make(chan pendingPublish, maxInflight)
	var taking sync.WaitGroup
	var refused error
	taking.Go(func() { refused = r.collectAcks(ctx, id, unacked) })
	err = r.send(ctx, pub, id, unacked)
	close(unacked)
	taking.Wait()
	closing, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	_ = pub.Close(closing) // the error is ignored, because collectAcks counts the unacknowledged publishes
	return errors.Join(err, refused)
}

type pendingPublish struct {
	number  uint64
	pending *client.Pending
}

func (r *run) send(ctx context.Context, pub *client.Publisher, id int, unacked chan<- pendingPublish) error {
	pace := time.NewTicker(time.Second / time.Duration(r.rate))
	defer pace.Stop()
	payload := make([]byte, max(r.size, ledger.HeaderSize))
	key := fmt.Appendf(nil, "publisher-%d", id)
	r.ledger.Began(id, time.Now())
	for n := 0; r.recordLimit == 0 || n < r.recordLimit; n++ {
		select {
		case <-pace.C:
		case <-r.stopping:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		number := r.ledger.Next(id, payload)
		pending, err := pub.Publish(ctx, client.Message{Key: key, Payload: payload})
		if err != nil {
			r.ledger.Failed(id, errors.Is(err, client.ErrOutcomeUnknown))
			return fmt.Errorf("publisher %d: %w", id, err)
		}
		unacked <- pendingPublish{number, pending}
	}
	return nil
}

// collectAcks records the outcome of each publish. A failed publish is only counted, so that the test still gets the
// results of the remaining records. collectAcks returns an error only if no publish was acknowledged.
func (r *run) collectAcks(ctx context.Context, id int, unacked <-chan pendingPublish) error {
	var acked bool
	var first error
	for s := range unacked {
		receipt, err := s.pending.Wait(ctx)
		if err != nil {
			r.ledger.Failed(id, errors.Is(err, client.ErrOutcomeUnknown))
			r.warn("publisher %d, record %d: %v", id, s.number, err)
			if first == nil && !acked {
				first = err
			}
			continue
		}
		acked = true
		r.ledger.Acked(id, s.number, receipt.Offset, time.Now())
	}
	if acked {
		return nil
	}
	return first
}
