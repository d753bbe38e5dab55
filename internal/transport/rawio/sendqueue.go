package rawio

import (
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// measureBytes is how much is written between two measurements of the kernel's queue, except under pressure.
	measureBytes = 16 << 10
	// pollInterval is how often a queue is measured until it is empty.
	pollInterval = 200 * time.Millisecond
	// abandonedPolls is the stall after which closing the socket discards its queue. The kernel would otherwise keep the
	// queue for minutes, without an owner to charge. pressurePolls replaces it under pressure.
	abandonedPolls, pressurePolls = 100, 5
)

// Budget accounts for the data that sockets have not delivered. Its methods must not block or use a socket.
type Budget interface {
	// Charge reports a change of the bytes in the process and in the kernel.
	Charge(heap, kernel int64)
	// UnderPressure reports whether sockets must queue as little as possible.
	UnderPressure() bool
	// Watch is called when a queue starts to retain memory, and Unwatch when it is empty or closed.
	Watch(*SendQueue)
	Unwatch(*SendQueue)
}

// SendQueue charges the undelivered data of one socket to a Budget. It measures the kernel's part only on Linux. It
// releases that part by itself once the socket is closed. It is safe for concurrent use, and a nil *SendQueue does nothing.
type SendQueue struct {
	budget Budget
	raw    syscall.RawConn // nil if the kernel's queue cannot be measured

	unmeasured  atomic.Int64 // bytes written since the last measurement
	unsentLimit atomic.Int32 // the limit without pressure, or 0 for the system's default
	throttled   atomic.Bool
	owner       atomic.Value

	// These change under mu.
	heap, kernel, response atomic.Int64
	acknowledged           atomic.Uint64

	mu         sync.Mutex
	polling    bool
	discarding bool // whether closing the socket discards its queue
	ended      bool
	idlePolls  int
	sample     func(fd uintptr) // sets sampled; stored so that a measurement allocates nothing
	sampled    int64
}

// NewSendQueue returns the queue of conn, or nil if budget is nil.
func NewSendQueue(conn net.Conn, budget Budget) *SendQueue {
	if budget == nil {
		return nil
	}
	return &SendQueue{budget: budget, raw: measurableSocket(conn)}
}

// UnderPressure returns the result of Budget.UnderPressure.
func (q *SendQueue) UnderPressure() bool { return q != nil && q.budget.UnderPressure() }

// Throttle must precede a write that bypasses Writer. Under pressure, it returns true and makes the kernel accept data
// only after it has sent all earlier data.
func (q *SendQueue) Throttle() bool {
	if q == nil || q.raw == nil {
		return false
	}
	on := q.budget.UnderPressure()
	if on != q.throttled.Load() {
		limit := int(q.unsentLimit.Load())
		if q.throttled.Store(on); on {
			limit = 1
		}
		limitUnsent(q.raw, limit)
	}
	return on
}

// Full reports whether the kernel would refuse a write because of pressure. Nothing signals the end of that state.
func (q *SendQueue) Full() bool { return q.UnderPressure() && q.HasUnsent() }

// HasUnsent reports whether the kernel had unsent data at the last measurement, and still has. It does not take mu,
// because writers that must not block call it, and a charge under mu can reclaim memory.
func (q *SendQueue) HasUnsent() bool {
	return q != nil && q.kernel.Load() > 0 && hasUnsent(q.raw)
}

// Wrote must follow a write that bypasses Writer.
func (q *SendQueue) Wrote(n int) {
	if q == nil || q.raw == nil || q.unmeasured.Add(int64(n)) < measureBytes && !q.throttled.Load() {
		return
	}
	q.unmeasured.Store(0)
	q.mu.Lock()
	defer q.mu.Unlock()
	q.measure()
	q.startPolling()
}

// Retain sets the memory that the socket's owner retains until the kernel accepts more data. The queue charges heap.
// The owner has charged response to a limit on unread responses. The owner must finally set both to 0.
func (q *SendQueue) Retain(heap, response int64) {
	if q == nil || heap == q.heap.Load() && response == q.response.Load() {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.response.Store(response)
	q.budget.Charge(heap-q.heap.Swap(heap), 0)
	q.startPolling()
}

// SetResponseOwner identifies the limit that responses are charged to. owner must be comparable and not nil.
func (q *SendQueue) SetResponseOwner(owner any) {
	if q != nil {
		q.owner.Store(owner)
	}
}

// Holding returns the retained bytes, the bytes that the peer has acknowledged, and the owner of a retained response.
func (q *SendQueue) Holding() (bytes int64, progress uint64, owner any) {
	if q.response.Load() > 0 {
		owner = q.owner.Load()
	}
	return q.bytes(), q.acknowledged.Load(), owner
}

// End fails the reads and writes of a watched socket. The peer receives a reset when the owner closes the socket.
func (q *SendQueue) End() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.ended = true
	discardOnClose(q.raw, true)
	shutdown(q.raw)
}

func (q *SendQueue) bytes() int64 { return q.heap.Load() + q.kernel.Load() + q.response.Load() }

// queued returns the result of sampleQueue, and allocates only once. The caller holds mu.
func (q *SendQueue) queued() int64 {
	if q.sample == nil {
		q.sample = func(fd uintptr) { q.sampled = sampleQueue(fd) }
	}
	if q.raw.Control(q.sample) != nil { // a closed socket has no queue
		return 0
	}
	return q.sampled
}

// measure charges the kernel's queue. The caller holds mu.
func (q *SendQueue) measure() {
	if n := q.queued(); n != q.kernel.Load() {
		q.budget.Charge(0, n-q.kernel.Swap(n))
	}
}

// startPolling watches a queue that is not empty. The caller holds mu.
func (q *SendQueue) startPolling() {
	if !q.polling && q.raw != nil && q.bytes() > 0 {
		q.polling = true
		q.budget.Watch(q)
		time.AfterFunc(pollInterval, q.poll)
	}
}

func (q *SendQueue) poll() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.measure()
	q.polling = q.bytes() > 0
	q.idlePolls++
	if n := acknowledgedBytes(q.raw); n != q.acknowledged.Swap(n) || !q.polling {
		q.idlePolls = 0
	}
	discard := q.ended || q.idlePolls >= abandonedPolls || q.idlePolls >= pressurePolls && (q.discarding || q.UnderPressure())
	if discard != q.discarding {
		q.discarding = discard
		discardOnClose(q.raw, discard)
	}
	if q.polling {
		time.AfterFunc(pollInterval, q.poll)
	} else {
		q.budget.Unwatch(q)
	}
}
