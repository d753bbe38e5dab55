package stream

import "sync"

const (
	// maxGroupPublishes and maxGroupBytes limit a write group.
	writeGroupPublishes = 64
	writeGroupBytes     = 1 << 20
	// eagerWriteBytes is the queue size that is written even during a sync. A smaller queue waits and shares the next
	// sync.
	holdBytes = 256 << 10
)

// queue tracks a shard's publishes from their arrival until they are committed or proposed.
type queue struct {
	mu       sync.Mutex
	idle     sync.Cond // signalled when running or inflight changes
	waiting  []*Publish
	bytes    int
	running  bool
	closed   error         // if set, new publishes fail with this error
	inflight []*writeGroup // appended but not committed; oldest first
}

// shouldDefer reports whether the queued publishes must wait for a command, a sync in progress or the commit delay. The
// caller holds queue.mu.
func (w *sequencer) holds() bool {
	q := &w.shard.queue
	return w.commands.wanted && w.commands.ahead <= 0 ||
		(len(q.inflight) > 0 || w.delay.Active() && !w.commands.wanted) && len(q.waiting) < writeGroupPublishes && q.bytes < holdBytes
}

// tryStartLocked reports whether the caller has become the sequencer. The caller holds queue.mu.
func (w *sequencer) startLocked() bool {
	q := &w.shard.queue
	start := !q.running && len(q.waiting) > 0 && !w.holds()
	q.running = q.running || start
	return start
}

// nextGroup dequeues the next write group. The caller holds mu.
func (q *queue) take() *writeGroup {
	n, bytes := 0, 0
	for n < len(q.waiting) && n < writeGroupPublishes && (n == 0 || bytes+q.waiting[n].Records.Size() <= writeGroupBytes) {
		bytes += q.waiting[n].Records.Size()
		n++
	}
	c := newWriteGroup()
	c.publishes = append(c.publishes, q.waiting[:n]...)
	rest := copy(q.waiting, q.waiting[n:])
	clear(q.waiting[rest:])
	q.waiting = q.waiting[:rest]
	q.bytes -= bytes
	return c
}

func (q *queue) addInFlight(c *writeGroup) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.inflight = append(q.inflight, c)
}

// removeInFlight removes the newest write group after its append failed, and reports whether it was still in flight.
func (q *queue) remove(c *writeGroup) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	n := len(q.inflight)
	if n == 0 || q.inflight[n-1] != c {
		return false
	}
	q.inflight[n-1] = nil
	q.inflight = q.inflight[:n-1]
	q.idle.Broadcast()
	return true
}
