package demo

import (
	"context"
	"sync"
	"time"

	"felix.dev/felix/internal/base/sleep"
)

type failoverLoad struct {
	stop        chan struct{}
	cancel      context.CancelCauseFunc
	publishing  sync.WaitGroup
	reading     sync.WaitGroup
	subscribers []*seqChecker
	publishers  []*seqPublisher
}

// startLoad starts the publishers and subscribers. If one fails, its error cancels ctx and so stops the others.
func startLoad(ctx context.Context, cancel context.CancelCauseFunc, publishers []*seqPublisher, readers []*seqChecker) *failoverLoad {
	l := &failoverLoad{stop: make(chan struct{}), cancel: cancel, subscribers: readers, publishers: publishers}
	for _, p := range publishers {
		l.publishing.Go(func() {
			if err := p.run(ctx, l.stop); err != nil {
				cancel(err)
			}
		})
	}
	for _, r := range readers {
		l.reading.Go(func() {
			for ctx.Err() == nil {
				// readUntilCaughtUp returns each time the subscriber catches up, so it is called in a loop.
				if err := r.readUntilCaughtUp(ctx, publishers); err != nil && ctx.Err() == nil {
					cancel(err)
				}
				_ = sleep.For(ctx, time.Millisecond) // it fails only if ctx has ended, which the loop condition checks
			}
		})
	}
	return l
}

// finish stops publishing, waits up to timeout for outstanding acknowledgements and deliveries, and stops the load.
func (l *failoverLoad) finish(ctx context.Context, timeout time.Duration) {
	limit := time.AfterFunc(timeout, func() { l.cancel(errLoadFinished) })
	defer limit.Stop()
	close(l.stop)
	l.publishing.Wait()
	deadline := time.Now().Add(timeout)
	for _, r := range l.subscribers {
		for !r.caughtUp(l.publishers) && time.Now().Before(deadline) && sleep.For(ctx, 5*time.Millisecond) == nil {
			continue
		}
	}
	l.cancel(errLoadFinished)
	l.reading.Wait()
}
