package cleaner

import (
	"context"
	"time"

	"felix.dev/felix/internal/sleep"
)

const (
	maxBytesPerSecond = 256 << 20
	// Shorter rests than minRest accumulate. maxRest applies after a slow sync.
	minRest, maxRest = time.Millisecond, time.Second
)

// pacer limits the reads and writes of a pass to maxBytesPerSecond and to half of the time. The pass therefore slows down
// when the disk or the processors are busy.
type pacer struct {
	resumedAt time.Time
	bytes     int64 // since resumedAt
}

func (p *pacer) wait(ctx context.Context, bytes int) error {
	p.bytes += int64(bytes)
	rest := restAfter(time.Since(p.resumedAt), p.bytes)
	if rest < minRest {
		return ctx.Err()
	}
	err := sleep.For(ctx, rest)
	*p = pacer{resumedAt: time.Now()}
	return err
}

func restAfter(worked time.Duration, bytes int64) time.Duration {
	return max(min(worked, maxRest), time.Duration(bytes)*time.Second/maxBytesPerSecond-worked)
}
