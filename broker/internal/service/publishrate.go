package service

import (
	"cmp"
	"fmt"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/base/sleep"
)

// byteRate is a token bucket that can go into debt. Unlike rate.Limiter, it admits a batch larger than the burst and
// delays the following batches instead.
type byteRate struct {
	debtBytes float64 // bytes published ahead of the rate, as of updatedAt
	updatedAt time.Time
}

func (r *byteRate) debt(l *TenantLimit, now time.Time) float64 {
	return max(0, r.debtBytes-now.Sub(r.updatedAt).Seconds()*float64(l.PublishBytesPerSecond))
}

// reserve returns how long a publish of n bytes must wait. It charges nothing if the wait exceeds maxWait.
func (r *byteRate) reserve(l *TenantLimit, now time.Time, n int, maxWait time.Duration) (wait time.Duration, ok bool) {
	debt := r.debt(l, now)
	excess := max(0, debt-float64(cmp.Or(l.PublishBurstBytes, l.PublishBytesPerSecond)))
	wait = time.Duration(excess / float64(l.PublishBytesPerSecond) * float64(time.Second))
	if wait > maxWait {
		return wait, false
	}
	r.debtBytes, r.updatedAt = debt+float64(n), now
	return wait, true
}

// throttle enforces the tenant's publish rate. It delays a publish, which applies backpressure to the client, or
// rejects the publish if the delay would exceed Config.PublishIngressWait.
func (s *Session) throttle(n int) *stream.Error {
	t := s.tenant
	t.mu.Lock()
	wait, ok := t.rate.reserve(&t.limit, time.Now(), n, s.svc.PublishIngressWait)
	t.mu.Unlock()
	if !ok {
		return s.svc.tenantLimited(t, retryAfter(wire.CodeOverloaded, wire.ReasonTenantPublishRate, wait,
			fmt.Sprintf("the tenant exceeds its limit of %d published bytes per second", t.limit.PublishBytesPerSecond)))
	}
	if wait == 0 {
		return nil
	}
	if !s.Wait.block() {
		return s.waitError(nil)
	}
	defer s.Wait.unblock()
	s.svc.Metrics.Sessions.TenantThrottled.Add(wait.Seconds())
	s.Wait.StartDeferred()
	_ = sleep.For(s.conn.ctx, wait)
	if s.svc.Draining() {
		return DrainingError()
	}
	return nil
}
