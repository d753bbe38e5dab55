package stream

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Waker is notified when a shard's committed mark advances, or when the shard is paused or closed. Wake must not block
// and may be called from any goroutine. Implementations must be comparable.
type Waker interface{ Wake() }

// watchers is the copy-on-write list of a shard's Wakers. Reading it costs one atomic load.
type watchers struct {
	list atomic.Pointer[[]Waker]
	// ringWrites counts down from ringWritesPerRead. Callers of Shard.Read have no subscription that fills the ring.
	ringWrites atomic.Int64

	mu         sync.Mutex // guards timer, polledMark and writes to list
	timer      *time.Timer
	polledMark uint64
}

func (w *watchers) wake() {
	if l := w.list.Load(); l != nil {
		for _, list := range *l {
			list.Wake()
		}
	}
}

// Watch makes the shard wake w after every commit. If a wake-up is lost, a poll repeats it after about PollInterval.
func (s *Shard) Watch(w Waker) {
	list := &s.watchers
	list.mu.Lock()
	defer list.mu.Unlock()
	list.store(append(slices.Clone(list.load()), w))
	if list.timer == nil {
		list.polledMark = s.mark.Load()
		list.timer = time.AfterFunc(s.markPollDelay(), s.pollMark)
	}
}

// Unwatch stops waking w. If Watch was called several times with w, it removes only one registration.
func (s *Shard) Unwatch(w Waker) {
	list := &s.watchers
	list.mu.Lock()
	defer list.mu.Unlock()
	l := slices.Clone(list.load())
	if i := slices.Index(l, w); i >= 0 {
		list.store(slices.Delete(l, i, i+1))
	}
	if len(list.load()) == 0 && list.timer != nil {
		list.timer.Stop()
		list.timer = nil
	}
}

func (w *watchers) load() []Waker {
	if l := w.list.Load(); l != nil {
		return *l
	}
	return nil
}

func (w *watchers) store(l []Waker) { w.list.Store(&l) }

// pollMark wakes the watchers if the committed mark has changed or the ring was emptied since the last poll. It runs
// while there are watchers.
func (s *Shard) pollMark() {
	list := &s.watchers
	list.mu.Lock()
	mark := s.mark.Load()
	moved := s.tail.emptied.Swap(false) || mark != list.polledMark
	list.polledMark = mark
	if list.timer != nil {
		list.timer.Reset(s.markPollDelay())
	}
	list.mu.Unlock()
	if moved {
		list.wake()
	}
}

// markPollDelay is like pollDelay, but ends at one of 32 instants per interval that all shards share. Waking the process
// costs many times more than a poll, and thousands of watched shards would otherwise each do so.
func (s *Shard) markPollDelay() time.Duration {
	return alignDelay(time.Now(), s.pollDelay(), s.cfg.PollInterval/32)
}

// alignDelay shortens a delay so that it ends at a multiple of step.
func alignDelay(now time.Time, delay, step time.Duration) time.Duration {
	end := now.Add(delay)
	return delay - end.Sub(end.Truncate(step))
}

// pollDelay returns PollInterval with ±12.5% jitter, so that shards opened together do not poll together.
func (s *Shard) pollDelay() time.Duration {
	d := s.cfg.PollInterval
	return d - d/8 + time.Duration(s.cfg.Jitter()*float64(d)/4)
}
