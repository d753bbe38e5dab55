package seglog

import (
	"fmt"
	"sync/atomic"
	"time"
)

// writeBehindBytes is the amount of appended data at which FsyncInterval syncs early. A roll blocks appends until the
// old segment is synced, so it should find little left to write.
const writeBehindBytes = 8 << 20

// waitSync requests a sync of all written data and the file size, and waits for it. It returns ErrPoisoned if the log
// is poisoned, or else ErrClosed if it is closed. The log must have an active segment.
func (l *Log) waitSync() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed && l.failure == nil {
		return ErrClosed // the flusher may already have stopped
	}
	l.requestedSync++
	request := l.requestedSync
	l.flusher.wake()
	for l.completedSync < request && l.failure == nil {
		l.syncDone.Wait()
	}
	return l.failure
}

// flushState is state that only the flusher goroutine uses. Close takes it over after the flusher has stopped.
type flushState struct {
	committed       uint64 // the last offset passed to Config.Committed
	failureReported bool   // whether Log.failure has been passed to Config.Committed
	resets          uint64 // the last observed value of Log.resetCount
	bytesAtSync     int64  // the value of Log.appendedBytes when the last sync began

	timer         *time.Timer   // fires when the next FsyncInterval sync is due
	armedInterval time.Duration // the interval with which timer was started, or 0 if timer is not running
	syncResult    chan error
	runningSync   *syncTask // the sync in progress on another goroutine, which sends its result to syncResult
}

// runFlusher syncs appended records and reports commits until the log is idle or stopping.
func (l *Log) runFlusher() {
	for l.flushUntilIdle(&l.flushState) {
		l.flushState.syncResult, l.flushState.timer = nil, nil // saves memory while the log is idle
		if l.flusher.tryExit() {
			return
		}
	}
}

// flushUntilIdle runs the flusher's loop. It returns true when the log is idle and false when it is stopping.
func (l *Log) flushUntilIdle(st *flushState) bool {
	st.syncResult, st.timer = make(chan error, 1), time.NewTimer(time.Hour)
	st.timer.Stop()
	// After workerLinger the loop may exit. The timer wakes it through the signal channel, which saves a select case.
	var lingered atomic.Bool
	linger := time.AfterFunc(workerLinger, func() {
		lingered.Store(true)
		l.flusher.notify()
	})
	defer linger.Stop()
	for {
		due := false
		select {
		case <-l.flusher.signal:
		case <-st.timer.C:
			st.armedInterval, due = 0, true
		case err := <-st.syncResult:
			l.endSync(*st.runningSync, err)
			st.runningSync = nil
		case <-l.stopping:
			return false
		}
		if st.runningSync == nil {
			l.flush(st, due)
		}
		l.reportCommitted(st)
		if lingered.Load() && st.runningSync == nil && st.armedInterval == 0 {
			return true
		}
	}
}

// flush starts a sync if one is due or requested. The due parameter reports that the FsyncInterval timer has fired.
func (l *Log) flush(st *flushState, due bool) {
	requested := l.syncRequested()
	policy := l.policy.Load()
	switch policy.mode {
	case FsyncAlways:
		due = l.syncTarget.Load() > l.synced.Load()
	case FsyncInterval:
		due = due || l.appendedBytes.Load()-st.bytesAtSync >= writeBehindBytes
		if !due && !requested && st.armedInterval != policy.every && l.poisonErr() == nil && l.synced.Load() < l.next.Load() {
			st.timer.Reset(policy.every)
			st.armedInterval = policy.every
		}
	case FsyncManual:
		due = false
	}
	if !due && !requested {
		return
	}
	st.bytesAtSync = l.appendedBytes.Load()
	t, ok := l.beginSync()
	if !ok {
		return
	}
	// Commits that do not depend on this sync must still be reported while it runs. It therefore runs inline only under
	// FsyncAlways with no journaled append in flight. In a log with a journal, a sync for waitSync never runs inline.
	if policy.mode == FsyncAlways && l.journalInFlight.Load() == 0 && (!requested || l.cfg.Journal == nil) {
		l.endSync(t, t.sync())
		return
	}
	st.runningSync = &t
	go func() { st.syncResult <- t.sync() }() // the flusher or finalFlush receives the result
}

// finalFlush syncs and reports all remaining records after the flusher has stopped.
func (l *Log) finalFlush(st *flushState) {
	if st.runningSync != nil {
		l.endSync(*st.runningSync, <-st.syncResult)
	}
	if t, ok := l.beginSync(); ok {
		l.endSync(t, t.sync())
	}
	l.reportCommitted(st)
}

// syncTask is one sync. It covers the offsets below syncTask.next and the waitSync calls up to syncTask.request.
type syncTask struct {
	w       *writer
	next    uint64
	request uint64
	start   time.Time
}

func (t *syncTask) sync() error { return t.w.flush() }

// beginSync returns the next sync task. It returns false if there is nothing to sync or the log is poisoned.
func (l *Log) beginSync() (syncTask, bool) {
	l.mu.Lock()
	request, requested, failed := l.requestedSync, l.requestedSync > l.completedSync, l.failure != nil
	l.mu.Unlock()
	if failed {
		return syncTask{}, false
	}
	// l.next must be loaded before the writer. Every record below that offset is then either in that writer's file or
	// already synced, because the appender syncs a segment before it switches to another.
	next := l.next.Load()
	w := l.active.Load()
	if w == nil || (next == l.synced.Load() && !requested) {
		return syncTask{}, false
	}
	return syncTask{w: w, next: next, request: request, start: time.Now()}, true
}

func (l *Log) endSync(t syncTask, err error) {
	took := time.Since(t.start)
	l.syncs.Add(1)
	l.syncNanos.Add(int64(took))
	if l.cfg.Synced != nil {
		l.cfg.Synced(took, err)
	}
	if err != nil {
		l.poison(fmt.Errorf("%w: flush %s: %w", ErrPoisoned, t.w.seg.path, err))
		return
	}
	l.mu.Lock()
	l.synced.Store(t.next)
	l.completedSync = t.request
	l.advanceDurableLocked()
	l.syncDone.Broadcast()
	l.mu.Unlock()
	l.releaseJournal(t.next)
}

func (l *Log) syncRequested() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.requestedSync > l.completedSync && l.failure == nil
}

func (l *Log) poisonErr() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.failure
}

// reportCommitted passes a new committed offset to Config.Committed, and a failure exactly once.
func (l *Log) reportCommitted(st *flushState) {
	l.mu.Lock()
	err, resets := l.failure, l.resetCount
	l.mu.Unlock()
	// Load the offsets before the policy. Otherwise, after a concurrent switch to FsyncAlways, the written offset could
	// include newer appends, which would be reported as committed before their sync.
	next, written := l.durable.Load(), l.next.Load()
	if l.policy.Load().mode != FsyncAlways && err == nil {
		next = written
	}
	if resets != st.resets {
		st.resets, st.committed = resets, 0
	}
	if st.failureReported {
		return
	}
	if next > st.committed {
		st.committed = next
		if l.cfg.Committed != nil {
			l.cfg.Committed(next, nil)
		}
	}
	if err != nil {
		st.failureReported = true
		if l.cfg.Committed != nil {
			l.cfg.Committed(st.committed, err)
		}
	}
}
