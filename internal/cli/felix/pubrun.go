package felix

import (
	"context"
	"fmt"
	"strings"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/text/term"
)

// pubRun passes the input of `felix pub` to a publisher and counts the results. Its collectAcks goroutine awaits the
// acknowledgements in record order.
type pubRun struct {
	progress       *term.Progress
	failback       *failbackProgress // may be nil
	begin          time.Time
	pending        chan inflightRecord
	firstFailure   chan struct{} // closed when the first record fails
	done           chan struct{}
	largestPayload int // largest payload size so far; used only by publishInput
	// firstPublisher, if set, is a non-idempotent publisher that sends only the first record and awaits its
	// acknowledgement. With --unacked, that acknowledgement reveals a missing stream or permission. Without --unacked,
	// firstPublisher saves the producer ID request when the input has only one record.
	firstPublisher *client.Publisher
	guard          *failbackGuard // used only by the goroutine that reads the input

	// The collectAcks goroutine writes the remaining fields. Read them only after the wait method returns.
	acked                int
	bytes                uint64 // payload bytes of the acknowledged records
	duplicates           int    // acknowledged records that were not stored again
	failed               int
	firstErr             error // error of the first record that failed
	firstErrLocation     string
	ackedLater           int // acknowledged records that follow the first failure
	hasOffsets           bool
	minOffset, maxOffset uint64
	lastResultAt         time.Time
}

type inflightRecord struct {
	*client.Pending

	bytes    int
	location string
	origin   *recordOrigin
}

func newPubRun(progress *term.Progress, failback *failbackProgress) *pubRun {
	t := &pubRun{
		progress: progress, failback: failback, begin: time.Now(), pending: make(chan inflightRecord, 1<<16),
		firstFailure: make(chan struct{}), done: make(chan struct{}),
	}
	go t.collectAcks()
	return t
}

// publishInput publishes the input until it ends, a record fails or ctx ends. After a failed record it returns nil,
// because collectAcks has recorded the error.
//
// It does not wait for the goroutine that reads the input, because a read from a terminal or pipe cannot be
// interrupted. That goroutine ends at its next line or with the process.
func (t *pubRun) publishInput(ctx context.Context, p *client.Publisher, o *pubOptions) error {
	defer close(t.pending)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	messages := make(chan inputRecord, 64)
	ended := make(chan error, 1)
	go func() {
		ended <- t.guard.filter(ctx, o.forEachRecord, func(m inputRecord) error {
			select {
			case messages <- m:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		})
		close(messages)
	}()

	pace := newPacer(o.rate)
	for {
		select {
		case m, more := <-messages:
			if !more {
				return <-ended
			}
			if err := pace.wait(ctx); err != nil {
				return err
			}
			if err := t.publish(ctx, p, m); err != nil {
				return err
			}
		case <-t.firstFailure:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// publish sends one record. The broker's record size limit is unknown here, so a record that is larger than every
// earlier record is sent alone and awaited. If the broker rejects it, no earlier record is affected and no later record
// has been sent.
func (t *pubRun) publish(ctx context.Context, p *client.Publisher, m inputRecord) error {
	alone := len(m.Payload) > t.largestPayload
	if t.firstPublisher != nil {
		p, t.firstPublisher, alone = t.firstPublisher, nil, true
	}
	if alone {
		t.largestPayload = len(m.Payload)
		if err := p.Flush(ctx); err != nil {
			return err
		}
	}
	pending, err := p.Publish(ctx, m.Message)
	if err != nil {
		return fmt.Errorf("%s: %w", m.location, err)
	}
	t.pending <- inflightRecord{pending, len(m.Payload), m.location, m.origin}
	if alone {
		return p.Flush(ctx)
	}
	return nil
}

func (t *pubRun) collectAcks() {
	defer close(t.done)
	for p := range t.pending {
		// Wait needs no deadline, because the publisher has its own timeout for every record.
		receipt, err := p.Wait(context.Background())
		t.lastResultAt = time.Now()
		if err != nil {
			if t.failed++; t.failed == 1 {
				t.firstErr, t.firstErrLocation = err, p.location
				close(t.firstFailure)
			}
			continue
		}
		t.acked++
		if t.failed > 0 {
			t.ackedLater++
		} else if t.failback != nil {
			t.failback.acknowledged(p.origin)
		}
		t.bytes += uint64(p.bytes)
		t.progress.Add(1)
		if receipt.Duplicate {
			t.duplicates++
		}
		if !receipt.HasOffset {
			continue
		}
		if !t.hasOffsets {
			t.hasOffsets, t.minOffset, t.maxOffset = true, receipt.Offset, receipt.Offset
		}
		t.minOffset, t.maxOffset = min(t.minOffset, receipt.Offset), max(t.maxOffset, receipt.Offset)
	}
}

// reportRetries prints why the publisher is retrying, until every record is acknowledged or has failed.
func (t *pubRun) reportRetries(p *client.Publisher, notice func(format string, args ...any)) {
	notices := retryNotices{print: func(format string, args ...any) {
		t.progress.Suspend(func() { notice(format, args...) })
	}}
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-t.done:
			return
		}
		if err := p.RetryCause(); err != nil {
			notices.failed(fmt.Errorf("one attempt failed: %w", err)) // another attempt may have stored the record
		} else {
			notices.reset()
		}
	}
}

// wait blocks until every record is acknowledged or has failed.
func (t *pubRun) wait() { <-t.done }

// failure describes the records that were not acknowledged.
func (t *pubRun) failure() error {
	later := ""
	if t.ackedLater > 0 {
		later = fmt.Sprintf(" (%s stored)", term.Plural(t.ackedLater, "later record"))
	}
	return fmt.Errorf("stopped reading the input with %s not acknowledged, starting at %s%s: %w", term.Plural(t.failed, "record"), t.firstErrLocation, later, t.firstErr)
}

func (t *pubRun) summary(stream client.Stream, o *pubOptions) string {
	took := max(t.lastResultAt.Sub(t.begin), 0)
	var b strings.Builder
	verb := "published"
	if o.publisher.Unacked {
		verb = "sent without acknowledgement"
	}
	fmt.Fprintf(&b, "%s %s (%s) to %s in %s", verb, term.Plural(t.acked, "record"), term.Bytes(t.bytes), formatStream(stream.Namespace, stream.Name), term.Duration(took))
	switch {
	// Print no offsets if they are unknown, or if keyed records may span shards with independent offsets.
	case !t.hasOffsets || o.publisher.Unacked || o.hasKeys():
	case t.minOffset == t.maxOffset:
		fmt.Fprintf(&b, ", offset %d", t.minOffset)
	default:
		fmt.Fprintf(&b, ", offsets %d to %d", t.minOffset, t.maxOffset)
	}
	if t.duplicates > 0 {
		fmt.Fprintf(&b, ", %s not stored again", term.Plural(t.duplicates, "duplicate"))
	}
	if took >= time.Second && t.acked > 1 {
		fmt.Fprintf(&b, ", %.0f records/s", float64(t.acked)/took.Seconds())
	}
	return b.String()
}
