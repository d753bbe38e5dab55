//go:build !linux

package bench

import (
	"context"
	"time"

	"felix.dev/felix/internal/base/sleep"
)

// pacer performs short waits with the precision of Go's timers.
type pacer struct{}

func newPacer() (*pacer, error) { return &pacer{}, nil }

func (p *pacer) wait(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return nil
	}
	return sleep.For(ctx, d)
}

func (p *pacer) close() {}
