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
	"felix.dev/felix/test/kube/e2e/report"
)

// maxWarnings is the number of warnings that a report retains. Older warnings are dropped.
const maxWarnings = 20

// progress is the state that all workloads share: the stop signal, the result and the warnings.
type progress struct {
	stopping chan struct{}
	stopOnce sync.Once

	mu sync.Mutex
	// mu guards the following fields.
	done        bool
	err         error
	resumeCount uint64
	readPause   report.Pause
	warnings    []string
}

func (n *progress) stop() { n.stopOnce.Do(func() { close(n.stopping) }) }

func (n *progress) finish(err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.err, n.done = err, true
}

// fillReport copies the progress into a report. The caller must hold n.mu.
func (n *progress) fillReport(out *report.Report) {
	out.Done, out.Resumed, out.ReadPause = n.done, n.resumeCount, n.readPause
	out.Trouble = append(out.Trouble, n.warnings...)
	if n.err == nil {
		return
	}
	out.Failed = n.err.Error()
	var refusal *client.Error
	if errors.As(n.err, &refusal) && (refusal.Code == wire.CodeForbidden || refusal.Code == wire.CodeUnauthenticated) {
		out.Refusal = strings.ToLower(refusal.Code.String())
	}
}

func (n *progress) warn(format string, args ...any) {
	line := time.Now().UTC().Format("15:04:05.000 ") + fmt.Sprintf(format, args...)
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.warnings) == maxWarnings {
		n.warnings = append(n.warnings[:0], n.warnings[1:]...)
	}
	n.warnings = append(n.warnings, line)
}

// retry calls try until it succeeds, reports a final error or the timeout expires. Each other error becomes a warning.
func (n *progress) retry(ctx context.Context, timeout time.Duration, try func(context.Context) (final bool, err error)) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var last error
	for {
		final, err := try(ctx)
		if err == nil || final {
			return err
		}
		n.warn("not reached yet: %v", err)
		// If the timeout interrupted this attempt, the previous error is the more useful one.
		if last == nil || ctx.Err() == nil {
			last = err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("no broker let us in within %s: %w", timeout, last)
		case <-time.After(200 * time.Millisecond):
		}
	}
}

// recordPause records a subscriber's wait between two deliveries, if it is the longest so far.
func (n *progress) recordPause(id int, from, to time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if waited := to.Sub(from); waited > n.readPause.Longest {
		n.readPause = report.Pause{Longest: waited, Began: from, Who: id}
	}
}

// recordResume counts a resumed subscription and adds a warning about it.
func (n *progress) recordResume(id int, resumed client.Resumed) {
	n.warn("reader %d went on at %d after %s at %s", id, resumed.Position, resumed.Down.Round(time.Millisecond), resumed.Broker)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.resumeCount++
}
