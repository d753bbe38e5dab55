package sim

import (
	"context"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/internal/base/hooks"
)

// raftWatch passes the events of all brokers to a raftModel, and lets the test's goroutine wait for one.
type raftWatch struct {
	t *testing.T

	mu       sync.Mutex
	model    raftModel
	violated bool                       // only the first violation is reported, because it causes others
	wanted   func(hooks.RaftEvent) bool // nil unless await is waiting
	found    chan hooks.RaftEvent
}

func (w *raftWatch) observe(e hooks.RaftEvent) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := w.model.step(e); err != nil && !w.violated {
		w.violated = true
		w.t.Errorf("at %s, the replica of group %d on %s %v", timestamp(), e.Group, e.Server, err)
	}
	if w.wanted != nil && w.wanted(e) {
		w.wanted = nil
		w.found <- e
	}
}

// stopIfViolated ends a run whose further steps would only push the cause out of the brokers' log.
func (w *raftWatch) stopIfViolated() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.violated {
		w.t.FailNow()
	}
}

func (w *raftWatch) forget(node string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.model.forget(node)
}

// await returns at the simulated instant of the next wanted event, or reports false after the limit. Meanwhile it runs
// provoke in the background.
func (w *raftWatch) await(limit time.Duration, wanted func(hooks.RaftEvent) bool, provoke func(context.Context)) (hooks.RaftEvent, bool) {
	found := w.expect(wanted)
	defer w.expect(nil)
	var background tasks
	background.ctx, background.cancel = context.WithTimeout(w.t.Context(), limit)
	w.t.Cleanup(background.stop) // canceling a request now could prevent the steps that follow the event
	background.Go(func() { provoke(background.ctx) })
	select {
	case e := <-found:
		return e, true
	case <-background.ctx.Done():
		return hooks.RaftEvent{}, false
	}
}

func (w *raftWatch) expect(wanted func(hooks.RaftEvent) bool) <-chan hooks.RaftEvent {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.wanted, w.found = wanted, make(chan hooks.RaftEvent, 1)
	return w.found
}

// expectGroups fails a run whose events did not reach the model.
func (w *raftWatch) expectGroups(least int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.model) < least {
		w.t.Errorf("observed the events of %d groups, want at least %d", len(w.model), least)
	}
}
