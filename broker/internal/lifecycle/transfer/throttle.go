package transfer

import (
	"sync"
	"time"
)

// throttleBurst is the longest idle time for which a throttle lets later bytes catch up.
const throttleBurst = 100 * time.Millisecond

// throttle limits the rate of all copies to this broker. Bytes are charged after they have been read, because the size
// of a page is not known in advance and a single record can exceed any burst size.
type throttle struct {
	bytesPerSecond int64 // no limit if not positive

	mu     sync.Mutex
	paidAt time.Time // when the bytes charged so far are paid for
}

// charge adds n bytes and returns the time until which the caller must wait.
func (t *throttle) charge(now time.Time, n int64) time.Time {
	if t.bytesPerSecond <= 0 {
		return now
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if earliest := now.Add(-throttleBurst); t.paidAt.Before(earliest) {
		t.paidAt = earliest
	}
	t.paidAt = t.paidAt.Add(time.Duration(float64(n) / float64(t.bytesPerSecond) * float64(time.Second)))
	return t.paidAt
}

// pageBytes returns a page size that keeps the waits between pages short.
func (t *throttle) pageBytes() int64 {
	if t.bytesPerSecond <= 0 {
		return pageBytes
	}
	return min(max(t.bytesPerSecond/8, minPageBytes), pageBytes)
}
