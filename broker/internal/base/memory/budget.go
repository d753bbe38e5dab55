package memory

import (
	"fmt"
	"log/slog"
	"math"
	"sync/atomic"
)

// Budget is the memory that a broker may account for. It is safe for concurrent use.
type Budget struct {
	limit   atomic.Int64
	initial int64 // the limit before any Resize
	log     *slog.Logger

	_        [64]byte // keeps the counters out of the cache lines of the fields that rarely change
	total    atomic.Int64
	used     [NumPurposes]atomic.Int64
	refusals [NumPurposes]atomic.Uint64

	reclaimers reclaimers
	pressure   pressure
	tiers      [numTiers]cacheSet
	views      cacheSet
	viewTotals ViewTotals
}

// New returns a budget of limit bytes. Refusals are logged to log, which should limit their rate and may be nil.
func New(limit int64, log *slog.Logger) *Budget {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	b := &Budget{initial: limit, log: log, pressure: pressure{holders: make(map[Holder]*stall)}}
	b.limit.Store(limit)
	b.viewTotals.reads = make(chan struct{}, maxViewReads)
	return b
}

// Error reports that new work was refused for lack of memory. The work had no effect and can be retried.
type Error struct {
	Purpose Purpose
	// Need is the requested size. Used and Limit are those of the purpose.
	Need, Used, Limit int64
}

func (e *Error) Error() string {
	remedy := "retry later"
	switch e.Purpose {
	case State, Shards, Retained:
		remedy = "delete data"
	case Connections, Subscriptions:
		remedy = "close unused connections and subscriptions"
	default:
	}
	return fmt.Sprintf("the broker has no memory for %d more bytes of %s (%d of %d in use); %s or raise the broker's memory limit",
		e.Need, e.Purpose, e.Used, e.Limit, remedy)
}

// Charge adds n bytes, which may be negative, to the usage of p. It never fails or waits. If the budget is then exceeded,
// Charge runs the reclaimers. It updates counters that all goroutines share, so frequent callers should use an Account.
func (b *Budget) Charge(p Purpose, n int64) {
	if b == nil || n == 0 {
		return
	}
	b.used[p].Add(n)
	if total := b.total.Add(n); n > 0 && total > b.reclaimLimit() {
		b.reclaim(total)
	}
	if p == Egress && b.updatePressure() {
		b.scheduleSweep()
	}
}

// Release undoes Charge or Reserve. It runs no reclaimer.
func (b *Budget) Release(p Purpose, n int64) { b.Charge(p, -n) }

// Move changes the purpose of n charged bytes. n may be negative. It runs no reclaimer.
func (b *Budget) Move(from, to Purpose, n int64) {
	if b != nil && n != 0 {
		b.used[from].Add(-n)
		b.used[to].Add(n)
	}
}

// Exhausted reports whether the budget is exceeded although the reclaimers have freed what they can. Optional buffers
// should then not grow. Unless the budget was recently exhausted, Exhausted reads no counter that changes.
func (b *Budget) Exhausted() bool {
	if b == nil || b.reclaimers.stuckAt.Load() == 0 {
		return false
	}
	if total := b.total.Load(); total > b.reclaimLimit() {
		return total > b.limit.Load()
	}
	b.reclaimers.stuckAt.Store(0)
	return false
}

// Admit returns an *Error unless p may grow by n bytes. It charges nothing, so concurrent callers can together exceed the
// limit by the work that they have in flight. A request that adds nothing is always admitted.
func (b *Budget) Admit(p Purpose, n int64) error {
	if b == nil || n <= 0 {
		return nil
	}
	u := b.Usage()
	return b.check(&u, p, n, false)
}

// Reserve is like Admit, but charges the bytes if it succeeds. The caller must release them.
func (b *Budget) Reserve(p Purpose, n int64) error { return b.reserve(p, n, false) }

// ReserveEstablished is like Reserve, but has a higher limit. It is for work on a connection that is already admitted,
// which must continue while new connections are refused.
func (b *Budget) ReserveEstablished(p Purpose, n int64) error { return b.reserve(p, n, true) }

func (b *Budget) reserve(p Purpose, n int64, established bool) error {
	if b == nil || n <= 0 {
		return nil
	}
	before := b.used[p].Add(n) - n // added first, so that concurrent callers see the reservation
	u := b.Usage()
	u[p] = before
	if err := b.check(&u, p, n, established); err != nil {
		b.used[p].Add(-n)
		return err
	}
	if total := b.total.Add(n); total > b.reclaimLimit() {
		b.reclaim(total)
	}
	return nil
}

func (b *Budget) check(u *Usage, p Purpose, n int64, established bool) error {
	limit := u.limitFor(p, b.limit.Load())
	if established {
		limit += max(percent(limit, 40), 2*b.Guaranteed())
	}
	if n <= limit-u[p] {
		return nil
	}
	return b.Refuse(p, n, u[p], limit)
}

// Refuse counts, logs and returns an *Error, for a caller that enforces its own part of the budget.
func (b *Budget) Refuse(p Purpose, need, used, limit int64) error {
	if b != nil {
		b.refusals[p].Add(1)
		b.log.Warn("refusing new work because the memory budget is exhausted", slog.String("purpose", p.String()),
			slog.Int64("need", need), slog.Int64("used", used), slog.Int64("limit", limit), slog.Int64("budget", b.limit.Load()))
	}
	return &Error{Purpose: p, Need: need, Used: used, Limit: limit}
}

// Limit returns the size of the budget.
func (b *Budget) Limit() int64 {
	if b == nil {
		return math.MaxInt64
	}
	return b.limit.Load()
}

// LimitFor returns the most that p may use, given the current usage of the other purposes.
func (b *Budget) LimitFor(p Purpose) int64 {
	if b == nil {
		return math.MaxInt64
	}
	u := b.Usage()
	return u.limitFor(p, b.limit.Load())
}

// StoredLimit returns the most that State, Shards and Retained may use together.
func (b *Budget) StoredLimit() int64 { return percent(b.Limit(), storedPercent) }

// Guaranteed returns the bytes that each purpose except State and Retained can always use.
func (b *Budget) Guaranteed() int64 { return percent(b.Limit(), guaranteedPercent) }

// Used returns the bytes charged for p.
func (b *Budget) Used(p Purpose) int64 {
	if b == nil {
		return 0
	}
	return b.used[p].Load()
}

// Usage returns the bytes charged for each purpose.
func (b *Budget) Usage() (u Usage) {
	for p := range NumPurposes {
		u[p] = b.Used(p)
	}
	return u
}

// Refusals returns the number of errors that Admit, Reserve and Refuse have returned for p. For Egress, it includes
// the holders that were ended.
func (b *Budget) Refusals(p Purpose) uint64 {
	if b == nil {
		return 0
	}
	return b.refusals[p].Load()
}
