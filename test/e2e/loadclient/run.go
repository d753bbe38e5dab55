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
	"felix.dev/felix/test/e2e/ledger"
	"felix.dev/felix/test/e2e/report"
)

// run is the workload that publishes, subscribes and then audits.
type run struct {
	settings
	notes
	log    *slog.Logger
	ledger *ledger.Ledger

	// progress.mu guards the following fields.
	audited   uint64
	auditLost uint64
	auditBad  [2]uint64 // repeated, misplaced
}

func newRun(s settings, log *slog.Logger) *run {
	return &run{settings: s, log: log, ledger: ledger.New(s.mark, s.publishers), notes: notes{stopping: make(chan struct{})}}
}

func (r *run) report() report.Report {
	out := report.Report{Run: r.mark}
	r.ledger.Fill(&out)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fill(&out)
	out.Audited, out.AuditLost = r.audited, r.auditLost
	out.Repeated += r.auditBad[0]
	out.Misplaced += r.auditBad[1]
	return out
}

// work executes the run and stores its result.
func (r *run) work(ctx context.Context) { r.end(r.whole(ctx)) }

func (r *run) whole(ctx context.Context) error {
	namespace, name, _ := strings.Cut(r.stream, "/")
	stream := client.Stream{Namespace: namespace, Name: name}
	c, shards, err := r.reach(ctx, stream)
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
	if err := r.due(ctx, ended); err != nil {
		return err
	}
	return r.audit(ctx, readers)
}

// connect retries until a broker accepts the client and knows the stream, because the client may start before its
// stream and permissions exist. With --once, a forbidden error is final, because the test expects it.
func (r *run) reach(ctx context.Context, stream client.Stream) (*client.Client, uint32, error) {
	var c *client.Client
	var shards uint32
	err := r.letIn(ctx, r.patience, func(ctx context.Context) (final bool, err error) {
		c, shards, err = r.ask(ctx, stream)
		var refusal *client.Error
		return r.once > 0 && errors.As(err, &refusal) && refusal.Code == wire.CodeForbidden, err
	})
	return c, shards, err
}

func (r *run) ask(ctx context.Context, stream client.Stream) (*client.Client, uint32, error) {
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

// awaitDeliveries waits until the subscribers have received every acknowledged record.
func (r *run) due(ctx context.Context, ended <-chan error) error {
	late := time.NewTimer(r.patience)
	defer late.Stop()
	look := time.NewTicker(50 * time.Millisecond)
	defer look.Stop()
	for !r.ledger.Complete() {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case err := <-ended:
			return fmt.Errorf("a reader ended: %w", err)
		case <-late.C:
			r.met("readers still lack acknowledged records after %s", r.patience)
			return nil // the report counts the missing records
		case <-look.C:
		}
	}
	return nil
}
