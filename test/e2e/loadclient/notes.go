package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/test/e2e/report"
)

// maxWarnings is the number of recent warnings in a report.
const kept = 20

// progress is the state that all workloads share: the stop signal, the result and the warnings.
type notes struct {
	stopping chan struct{}
	stopOnce sync.Once

	mu sync.Mutex
	// mu guards the following fields.
	done      bool
	failed    error
	resumed   uint64
	readPause report.Pause
	trouble   []string
}

func (n *notes) stop() { n.stopOnce.Do(func() { close(n.stopping) }) }

// finish marks the workload as done, with err as its result.
func (n *notes) end(err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.failed, n.done = err, true
}

// fill copies the progress into a report. The caller must hold n.mu.
func (n *notes) fill(out *report.Report) {
	out.Done, out.Resumed, out.ReadPause = n.done, n.resumed, n.readPause
	out.Trouble = append(out.Trouble, n.trouble...)
	if n.failed == nil {
		return
	}
	out.Failed = n.failed.Error()
	var refusal *client.Error
	if errors.As(n.failed, &refusal) && (refusal.Code == wire.CodeForbidden || refusal.Code == wire.CodeUnauthenticated) {
		out.Refusal = strings.ToLower(refusal.Code.String())
	}
}

// warn records a recoverable problem.
func (n *notes) met(format string, args ...any) {
	line := time.Now().UTC().Format("15:04:05.000 ") + fmt.Sprintf(format, args...)
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.trouble) == kept {
		n.trouble = append(n.trouble[:0], n.trouble[1:]...)
	}
	n.trouble = append(n.trouble, line)
}

// retry calls try until it succeeds, fails permanently or the timeout expires. It records each failure as a warning.
func (n *notes) letIn(ctx context.Context, patience time.Duration, try func(context.Context) (final bool, err error)) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	var last error
	for {
		final, err := try(ctx)
		if err == nil || final {
			return err
		}
		n.met("not reached yet: %v", err)
		// If the timeout interrupted this attempt, the previous error is the more useful one.
		if last == nil || ctx.Err() == nil {
			last = err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("no broker let us in within %s: %w", patience, last)
		case <-time.After(200 * time.Millisecond):
		}
	}
}

// recordPause records how long a subscriber waited between deliveries.
func (n *notes) waited(who int, from, to time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if waited := to.Sub(from); waited > n.readPause.Longest {
		n.readPause = report.Pause{Longest: waited, Began: from, Who: who}
	}
}

// recordResume records that a subscriber resumed after losing its stream.
func (n *notes) wentOn(who int, how client.Resumed) {
	n.met("reader %d went on at %d after %s at %s", who, how.Position, how.Down.Round(time.Millisecond), how.Broker)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.resumed++
}
