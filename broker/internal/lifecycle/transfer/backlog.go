package transfer

import "time"

// backlogWindow is the time within which a copy that is not throttled must reduce its backlog.
const backlogWindow = time.Minute

const outrunRemedy = "reduce the write rate, add shards or choose a faster broker"

// backlogTrend detects a copy that cannot catch up with the shard's publishers.
type backlogTrend struct {
	since   time.Time // start of the current window
	backlog uint64    // backlog at that time
}

// stuck reports whether a whole window has passed without reducing the backlog. A wait for the throttle starts a new
// window, because the copy could then have been faster.
func (b *backlogTrend) stuck(now, throttledAt time.Time, backlog uint64) bool {
	if !b.since.IsZero() && !throttledAt.After(b.since) {
		if now.Sub(b.since) < backlogWindow {
			return false
		}
		if backlog >= b.backlog {
			return true
		}
	}
	b.since, b.backlog = now, backlog
	return false
}
