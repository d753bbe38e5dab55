package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/test/kube/e2e/ledger"
	"felix.dev/felix/test/kube/e2e/report"
)

// run is the workload that publishes, subscribes and then audits.
type run struct {
	settings
	progress
	log    *slog.Logger
	ledger *ledger.Ledger

	// progress.mu guards the following fields.
	audited     uint64
	auditLost   uint64
	auditFaults [2]uint64 // duplicate and misplaced records found by the audit
}

func newRun(s settings, log *slog.Logger) *run {
	return &run{settings: s, log: log, ledger: ledger.New(s.runID, s.publishers), progress: progress{stopping: make(chan struct{})}}
}

func (r *run) report() report.Report {
	out := report.Report{Run: r.runID}
	r.ledger.Fill(&out)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fillReport(&out)
	out.Audited, out.AuditLost = r.audited, r.auditLost
	out.Repeated += r.auditFaults[0]
	out.Misplaced += r.auditFaults[1]
	return out
}

func (r *run) execute(ctx context.Context) { r.finish(r.publishAndAudit(ctx)) }

func (r *run) publishAndAudit(ctx context.Context) error {
	namespace, name, _ := strings.Cut(r.stream, "/")
	stream := client.Stream{Namespace: namespace, Name: name}
	c, shards, err := r.connect(ctx, stream)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	readers, err := r.subscribe(ctx, c, stream, shards)
	if err != nil {
		return err
	}
	reading, stopReading := context.WithCancel(ctx)
	var reads sync.WaitGroup
	defer func() {
		stopReading()
		reads.Wait()
	}()
	ended := make(chan error, len(readers))
	for _, reader := range readers {
		reads.Go(func() { ended <- reader.read(reading) })
	}
	if r.readOnly {
		return nil
	}
	if err := r.publish(ctx, c, stream, ended); err != nil {
		return err
	}
	if err := r.awaitDeliveries(ctx, ended); err != nil {
		return err
	}
	return r.audit(ctx, readers)
}

// connect retries until a broker accepts the client and knows the stream, because the client may start before its
// stream and permissions exist. With --once, a forbidden error is not retried, because the test expects that error.
func (r *run) connect(ctx context.Context, stream client.Stream) (*client.Client, uint32, error) {
	var c *client.Client
	var shards uint32
	err := r.retry(ctx, r.timeout, func(ctx context.Context) (final bool, err error) {
		c, shards, err = r.tryConnect(ctx, stream)
		var refusal *client.Error
		return r.recordLimit > 0 && errors.As(err, &refusal) && refusal.Code == wire.CodeForbidden, err
	})
	return c, shards, err
}

func (r *run) tryConnect(ctx context.Context, stream client.Stream) (*client.Client, uint32, error) {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	c, err := client.Dial(ctx, r.config(r.log))
	if err != nil {
		return nil, 0, err
	}
	shards, err := c.Shards(ctx, stream)
	if err != nil {
		return nil, 0, errors.Join(err, c.Close())
	}
	return c, shards.Count, nil
}

// awaitDeliveries waits up to r.timeout until the subscribers have received every acknowledged record.
func (r *run) awaitDeliveries(ctx context.Context, ended <-chan error) error {
	deadline := time.NewTimer(r.timeout)
	defer deadline.Stop()
	poll := time.NewTicker(50 * time.Millisecond)
	defer poll.Stop()
	for !r.ledger.Complete() {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case err := <-ended:
			return fmt.Errorf("a reader ended: %w", err)
		case <-deadline.C:
			r.warn("readers still lack acknowledged records after %s", r.timeout)
			return nil // the report counts the missing records
		case <-poll.C:
		}
	}
	return nil
}
