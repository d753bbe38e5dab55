package kubectl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"felix.dev/felix/internal/cli/kubectl/kube"
)

type waitOptions struct {
	timeout time.Duration
	noWait  bool
	// timeoutMessage is the error text after the timeout. The default text refers to --timeout.
	timeoutMessage string
}

// poll calls the check function until it reports completion or an error, or w.timeout expires. It prints each new
// progress message to standard error, and retries after transient API server errors.
func (a *app) poll(ctx context.Context, w *waitOptions, operation string, check func(context.Context) (progress string, done bool, err error)) error {
	if w.timeout > 0 {
		// With a deadline, client-go's rate limiter would fail just before it, and hide the timeout.
		var cancel context.CancelCauseFunc
		ctx, cancel = context.WithCancelCause(ctx)
		defer cancel(nil)
		defer time.AfterFunc(w.timeout, func() { cancel(context.DeadlineExceeded) }).Stop()
	}
	tick := time.NewTicker(a.pollInterval)
	defer tick.Stop()
	lastProgress := ""
	for {
		progress, done, err := check(ctx)
		switch {
		case ctx.Err() != nil:
			return w.abortError(ctx, operation, lastProgress)
		case err != nil && kube.IsTransient(err):
			progress = "retrying: " + oneLine(err)
		case err != nil:
			return err
		case done:
			return nil
		}
		if progress != lastProgress && progress != "" {
			fmt.Fprintln(a.env.Stderr, progress)
			lastProgress = progress
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return w.abortError(ctx, operation, lastProgress)
		}
	}
}

func (w *waitOptions) abortError(ctx context.Context, operation, lastProgress string) error {
	if !errors.Is(context.Cause(ctx), context.DeadlineExceeded) {
		return ctx.Err()
	}
	text := w.timeoutMessage
	text = cmp.Or(text, operation+" did not finish within --timeout and is still in progress")
	if lastProgress != "" {
		text += ": " + lastProgress
	}
	return errors.New(text)
}
