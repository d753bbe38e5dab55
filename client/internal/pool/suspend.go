package pool

import (
	"sync"
	"time"
)

const (
	suspendCheckInterval = 2 * time.Second
	// minSuspension is the shortest gap between two checks that counts as a suspension.
	minSuspension = 5 * time.Second
)

// suspensions is shared by all clients of the process, so that their number does not multiply the wake-ups.
var suspensions = &suspendWatch{wallClock: func() time.Time { return time.Now().Round(0) }}

// suspendWatch makes connections probe after the process was suspended. Timers and the monotonic clock may stop
// while a host sleeps, so it polls the wall clock. A step of that clock only causes a needless probe.
type suspendWatch struct {
	wallClock func() time.Time

	mu sync.Mutex
	// All guarded by mu.
	conns     map[*Conn]struct{}
	timer     *time.Timer // runs while conns is not empty
	lastCheck time.Time
}

// watch adds a connection until the returned function is called.
func (w *suspendWatch) watch(cn *Conn) (stop func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.conns) == 0 {
		w.conns, w.lastCheck = map[*Conn]struct{}{}, w.wallClock()
		w.timer = time.AfterFunc(suspendCheckInterval, w.check)
	}
	w.conns[cn] = struct{}{}
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if delete(w.conns, cn); len(w.conns) == 0 {
			w.timer.Stop()
		}
	}
}

func (w *suspendWatch) check() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.conns) == 0 {
		return
	}
	wall := w.wallClock()
	if wall.Sub(w.lastCheck) >= minSuspension {
		for cn := range w.conns {
			cn.activity.update(func(u *usage) { u.resumedAt = time.Now() })
		}
	}
	w.lastCheck = wall
	w.timer.Reset(suspendCheckInterval)
}
