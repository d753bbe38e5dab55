package felix

import (
	"context"
	"time"

	"felix.dev/felix/internal/base/sleep"
)

// pacer limits records to an even rate. After a pause, it makes up at most 100 ms or one record, whichever is more, so
// that it sends no large burst.
type pacer struct {
	interval time.Duration // 0 disables pacing
	next     time.Time
}

func newPacer(perSecond float64) *pacer {
	if perSecond <= 0 {
		return &pacer{}
	}
	return &pacer{interval: time.Duration(float64(time.Second) / perSecond)}
}

func (p *pacer) wait(ctx context.Context) error {
	if p.interval == 0 {
		return nil
	}
	now := time.Now()
	if oldest := now.Add(-max(100*time.Millisecond, p.interval)); p.next.IsZero() {
		p.next = now
	} else if p.next.Before(oldest) {
		p.next = oldest
	}
	due := p.next
	p.next = p.next.Add(p.interval)
	if !due.After(now) {
		return nil
	}
	if sleep.For(ctx, due.Sub(now)) != nil {
		return ctx.Err()
	}
	return nil
}
