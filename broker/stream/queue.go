package stream

import "sync"

const (
	// writeGroupPublishes and writeGroupBytes bound what one append takes.
	writeGroupPublishes = 64
	writeGroupBytes     = 1 << 20
	// holdBytes is how much is worth writing while an earlier write group is still being
	// synced; less waits for that sync and then shares the next one.
	holdBytes = 256 << 10
)

// queue is what publishers handed in and the sequencer has not taken.
type queue struct {
	mu       sync.Mutex
	idle     sync.Cond // signalled when running or inflight changes
	waiting  []*Publish
	bytes    int
	running  bool
	closed   error         // non-nil: refuse
	inflight []*writeGroup // appended, not committed; oldest first
}

// holds says that what waits is better written together after the sync under way.
// The caller holds queue.mu.
func (w *sequencer) holds() bool {
	q := &w.shard.queue
	return w.commands.wanted && w.commands.ahead <= 0 ||
		(len(q.inflight) > 0 || w.delay.Active() && !w.commands.wanted) && len(q.waiting) < writeGroupPublishes && q.bytes < holdBytes
}

// startLocked reports whether the caller has become the sequencer. The caller holds queue.mu.
func (w *sequencer) startLocked() bool {
	q := &w.shard.queue
	start := !q.running && len(q.waiting) > 0 && !w.holds()
	q.running = q.running || start
	return start
}

// take cuts the next write group off the queue. The caller holds mu.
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

// remove takes back a write group that the log refused.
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
