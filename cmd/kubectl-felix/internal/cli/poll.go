package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"felix.dev/felix/cmd/kubectl-felix/internal/kube"
)

// waiting is how long somebody waits for something, and whether at all.
type waiting struct {
	within time.Duration
	no     bool
	// late is what is said when that was not long enough; empty: it goes on, and --timeout gives it longer.
	late string
}

// until looks again and again until something is done, and says on standard error how far it has come, whenever that has
// changed. An API server that does not answer now may soon.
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

// stopped says that waiting ended before what was waited for.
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
