package seglog

import (
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/internal/base/sleep"
)

// workerLinger is the flusher goroutine's minimum lifetime, so that a busy log does not start a goroutine per append.
const workerLinger = 250 * time.Millisecond

// worker runs a loop on a goroutine that exists only while there is work, because goroutine stacks would otherwise
// dominate an idle log's memory. The loop receives from signal, and returns when tryExit reports true or the log is
// stopping.
type worker struct {
	signal  chan struct{} // holds at most one pending wake-up
	running atomic.Bool   // whether the loop's goroutine is running; written under mu

	mu   sync.Mutex
	loop func() // the function that the goroutine runs; nil before enable and after stop
	wg   sync.WaitGroup
}

// enable sets the function that wake starts, and starts it if a signal is already pending.
func (w *worker) enable(loop func()) {
	w.mu.Lock()
	w.loop = loop
	w.mu.Unlock()
	if len(w.signal) > 0 {
		w.wake()
	}
}

// notify signals the loop without starting it.
func (w *worker) notify() { sleep.Wake(w.signal) }

// wake makes the loop run at least once more. It does not block.
func (w *worker) wake() {
	w.notify()
	if w.running.Load() {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.loop != nil && !w.running.Swap(true) {
		w.wg.Go(w.loop)
	}
}

// tryExit marks the loop as stopped and returns true, unless a signal is pending.
func (w *worker) tryExit() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	// Clear the flag first, so that a concurrent wake either leaves a visible signal or restarts the loop.
	w.running.Store(false)
	pending := len(w.signal) > 0
	w.running.Store(pending)
	return !pending
}

// stop waits for the loop to return and prevents further starts.
func (w *worker) stop() {
	w.mu.Lock()
	w.loop = nil
	w.mu.Unlock()
	w.wg.Wait()
}
