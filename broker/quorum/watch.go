package quorum

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/wal"
)

// component is a part of a replica that the watchdog monitors.
type watched int

const (
	watchLog watched = iota
	watchState
	watchMachine
	watches // number of components
)

func (w watched) String() string {
	return [watches]string{"log store", "state store", "machine"}[w]
}

// probeAfter is how long a failed write mutes a group. The group may then stand for election again, because
// the disk may have free space by then and no other server may be able to lead.
const probeAfter = 5 * time.Second

// watchdog detects that this server's replica is stuck, because an operation has hung or failed. A stuck group
// is muted, so that another server can lead.
type watch struct {
	g     *Group
	since [watches]atomic.Int64 // Node.watchClock plus 1 at the start of the current operation; 0 if idle

	mu      sync.Mutex
	hung    [watches]*StuckError
	failing [watches]*StuckError
	failed  [watches]time.Time // time of the last failure
	now     atomic.Pointer[StuckError]
}

// begin records the start of an operation. Call the returned function with its result.
func (w *watch) begin(what watched) func(error) {
	began := time.Now()
	w.since[what].Store(w.g.n.lived.Load() + 1)
	return func(err error) {
		w.since[what].Store(0)
		if err == nil && w.now.Load() == nil || errors.Is(err, ErrClosed) {
			return
		}
		w.mu.Lock()
		w.hung[what] = nil
		if err == nil {
			w.failing[what] = nil
		} else {
			w.failed[what] = time.Now()
			if f := w.failing[what]; f == nil {
				w.failing[what] = &StuckError{Group: w.g.id, What: what.String(), Since: began, Err: err}
			} else {
				w.failing[what] = &StuckError{Group: w.g.id, What: what.String(), Since: f.Since, Err: err}
			}
		}
		w.settle()
	}
}

// forgetFailure clears the error of a write that will not be retried. A poisoned log stays reported until a restart.
func (w *watch) forgetFailure(what watched) {
	w.mu.Lock()
	if f := w.failing[what]; f != nil && !errors.Is(f.Err, wal.ErrPoisoned) {
		w.failing[what] = nil
	}
	w.settle()
}

// check marks the components whose current operation has exceeded AppendTimeout as hung.
func (w *watch) check(now time.Time) {
	for what := range watches {
		since := w.since[what].Load()
		waited := time.Duration(w.g.n.lived.Load() + 1 - since)
		if since == 0 || waited < w.g.n.cfg.AppendTimeout {
			continue
		}
		w.mu.Lock()
		if w.hung[what] != nil || w.since[what].Load() != since {
			w.mu.Unlock()
			continue
		}
		w.hung[what] = &StuckError{Group: w.g.id, What: what.String(), Since: now.Add(-waited)}
		w.settle()
	}
}

// publishAndUnlock recomputes the current error, unlocks w.mu, and notifies the group if it became stuck or
// recovered.
func (w *watch) settle() {
	var now *StuckError
	for what := range watches {
		for _, e := range []*StuckError{w.hung[what], w.failing[what]} {
			if now == nil {
				now = e
			}
		}
	}
	before := w.now.Swap(now)
	w.mu.Unlock()
	if (before == nil) != (now == nil) {
		w.g.stuckChanged(now)
	}
}

// stuck returns the reason why the group is stuck, or nil.
func (w *watch) stuck() *StuckError { return w.now.Load() }

// muted reports whether the group must not send requests.
func (w *watch) muted() bool {
	now := w.now.Load()
	if now == nil {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for what := range watches {
		if w.hung[what] != nil {
			return true
		}
		if f := w.failing[what]; f != nil && (time.Since(w.failed[what]) < probeAfter || errors.Is(f.Err, wal.ErrPoisoned)) {
			return true
		}
	}
	return false
}
