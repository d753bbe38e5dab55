package stream

import "sync"

const (
	// maxGroupPublishes and maxGroupBytes limit a write group. Further publishes wait for the next group.
	maxGroupPublishes = 64
	maxGroupBytes     = 1 << 20
	// eagerWriteBytes is the queue size at which publishes are written without waiting for the running sync to finish.
	eagerWriteBytes = 256 << 10
)

// queue tracks a shard's publishes from their arrival until they are committed or proposed.
type queue struct {
	mu           sync.Mutex
	idle         sync.Cond // signalled when running or inFlight changes
	waiting      []*Publish
	waitingBytes int
	running      bool
	closeErr     error         // if set, new publishes fail with this error
	inFlight     []*writeGroup // write groups that are appended but not committed, oldest first
}

// shouldDefer reports whether publishes must wait for a command, a sync or the commit delay. The caller holds queue.mu.
func (w *sequencer) shouldDefer() bool {
	q := &w.shard.queue
	return w.commands.preempting && w.commands.publishesAhead <= 0 ||
		(len(q.inFlight) > 0 || w.delay.Active() && !w.commands.preempting) && len(q.waiting) < maxGroupPublishes && q.waitingBytes < eagerWriteBytes
}

// tryStartLocked reports whether the caller has become the sequencer. The caller holds queue.mu.
func (w *sequencer) tryStartLocked() bool {
	q := &w.shard.queue
	start := !q.running && len(q.waiting) > 0 && !w.shouldDefer()
	q.running = q.running || start
	return start
}

// nextGroup dequeues the next write group. The caller holds q.mu.
func (q *queue) nextGroup() *writeGroup {
	n, bytes := 0, 0
	for n < len(q.waiting) && n < maxGroupPublishes && (n == 0 || bytes+q.waiting[n].Records.Size() <= maxGroupBytes) {
		bytes += q.waiting[n].Records.Size()
		n++
	}
	g := newWriteGroup()
	g.publishes = append(g.publishes, q.waiting[:n]...)
	rest := copy(q.waiting, q.waiting[n:])
	clear(q.waiting[rest:])
	q.waiting = q.waiting[:rest]
	q.waitingBytes -= bytes
	return g
}

func (q *queue) addInFlight(g *writeGroup) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.inFlight = append(q.inFlight, g)
}

// removeInFlight removes g, the newest write group, after its append failed. It reports whether g was still in flight.
func (q *queue) removeInFlight(g *writeGroup) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	n := len(q.inFlight)
	if n == 0 || q.inFlight[n-1] != g {
		return false
	}
	q.inFlight[n-1] = nil
	q.inFlight = q.inFlight[:n-1]
	q.idle.Broadcast()
	return true
}
