package quorum

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/wal"
)

// component is a part of a replica that the watchdog monitors.
type component int

const (
	componentLog component = iota
	componentState
	componentMachine
	numComponents
)

func (w component) String() string {
	return [numComponents]string{"log store", "state store", "machine"}[w]
}

// muteDuration is how long a group sends no requests after a failed write. The group may then stand for election again,
// because the disk may have free space by then and no other server may be able to lead.
const muteDuration = 5 * time.Second

// watchdog detects that this server's replica is stuck because an operation has hung or failed. A stuck replica is
// muted: it sends no requests, so that another server can become the leader.
type watchdog struct {
	g     *Group
	since [numComponents]atomic.Int64 // start of each component's current operation, as Node.watchClock plus 1; 0 if idle

	mu       sync.Mutex
	hung     [numComponents]*StuckError
	failing  [numComponents]*StuckError
	failedAt [numComponents]time.Time // time of each component's last failure
	current  atomic.Pointer[StuckError]
}

// begin records the start of an operation. Call the returned function with its result.
func (w *watchdog) begin(comp component) func(error) {
	began := time.Now()
	w.since[comp].Store(w.g.n.watchClock.Load() + 1)
	return func(err error) {
		w.since[comp].Store(0)
		if err == nil && w.current.Load() == nil || errors.Is(err, ErrClosed) {
			return
		}
		w.mu.Lock()
		w.hung[comp] = nil
		if err == nil {
			w.failing[comp] = nil
		} else {
			w.failedAt[comp] = time.Now()
			if f := w.failing[comp]; f == nil {
				w.failing[comp] = &StuckError{Group: w.g.id, What: comp.String(), Since: began, Err: err}
			} else {
				w.failing[comp] = &StuckError{Group: w.g.id, What: comp.String(), Since: f.Since, Err: err}
			}
		}
		w.publishAndUnlock()
	}
}

// forgetFailure clears the error of a write that will not be retried. A poisoned log stays reported until a restart.
func (w *watchdog) forgetFailure(comp component) {
	w.mu.Lock()
	if f := w.failing[comp]; f != nil && !errors.Is(f.Err, wal.ErrPoisoned) {
		w.failing[comp] = nil
	}
	w.publishAndUnlock()
}

// check marks a component as hung if its current operation has taken longer than Config.AppendTimeout plus
// the grace period.
func (w *watchdog) check(now time.Time) {
	for comp := range numComponents {
		since := w.since[comp].Load()
		waited := time.Duration(w.g.n.watchClock.Load() + 1 - since)
		if since == 0 || waited < w.g.n.cfg.AppendTimeout+w.g.n.ownGrace(now) {
			continue
		}
		w.mu.Lock()
		if w.hung[comp] != nil || w.since[comp].Load() != since {
			w.mu.Unlock()
			continue
		}
		w.hung[comp] = &StuckError{Group: w.g.id, What: comp.String(), Since: now.Add(-waited)}
		w.publishAndUnlock()
	}
}

// publishAndUnlock recomputes w.current, unlocks w.mu, and notifies the group if the group became stuck or recovered.
func (w *watchdog) publishAndUnlock() {
	var current *StuckError
	for comp := range numComponents {
		for _, e := range []*StuckError{w.hung[comp], w.failing[comp]} {
			if current == nil {
				current = e
			}
		}
	}
	before := w.current.Swap(current)
	w.mu.Unlock()
	if (before == nil) != (current == nil) {
		w.g.handleStuckChange(current)
	}
}

// stuck returns the reason why the group is stuck, or nil.
func (w *watchdog) stuck() *StuckError { return w.current.Load() }

// muted reports whether the group must not send requests. That is the case while an operation hangs, for muteDuration
// after an unresolved failure, and permanently if the log is poisoned.
func (w *watchdog) muted() bool {
	current := w.current.Load()
	if current == nil {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for comp := range numComponents {
		if w.hung[comp] != nil {
			return true
		}
		if f := w.failing[comp]; f != nil && (time.Since(w.failedAt[comp]) < muteDuration || errors.Is(f.Err, wal.ErrPoisoned)) {
			return true
		}
	}
	return false
}
