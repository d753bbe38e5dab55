package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"felix.dev/felix/cmd/kubectl-felix/internal/kube"
)

// waitOptions specifies whether and how long a command waits.
type waiting struct {
	within time.Duration
	no     bool
	// timeoutMessage is the error text after the timeout. The default text refers to --timeout.
	late string
}

// poll calls check until it reports done, and prints each new progress message to standard error. It retries after
// transient API server errors.
func (a *app) until(ctx context.Context, w *waiting, what string, look func(context.Context) (progress string, done bool, err error)) error {
	if w.within > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, w.within)
		defer cancel()
	}
	tick := time.NewTicker(a.every)
	defer tick.Stop()
	said := ""
	for {
		progress, done, err := look(ctx)
		switch {
		case ctx.Err() != nil:
			return w.stopped(ctx, what, said)
		case err != nil && kube.Passes(err):
			progress = "retrying: " + oneLine(err)
		case err != nil:
			return err
		case done:
			return nil
		}
		if progress != said && progress != "" {
			fmt.Fprintln(a.env.Stderr, progress)
			said = progress
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return w.stopped(ctx, what, said)
		}
	}
}

// abortError returns the error for a wait that was cancelled or timed out.
func (w *waiting) stopped(ctx context.Context, what, said string) error {
	if !errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return ctx.Err()
	}
	text := w.late
	if text == "" {
		text = what + " did not finish within --timeout and is still in progress"
	}
	if said != "" {
		text += ": " + said
	}
	return errors.New(text)
}
