package stream

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Waker is notified when a shard's committed mark advances. Wake must not block and may be called from any goroutine.
// Implementations must be comparable.
type Waker interface{ Wake() }

// watchers is the copy-on-write list of a shard's Wakers. Reading it costs one atomic load.
type watchers struct {
	list atomic.Pointer[[]Waker]

	mu    sync.Mutex // guards changes of list, timer and polledMark
	timer *time.Timer
	seen  uint64
}

func (w *watchers) wake() {
	if l := w.list.Load(); l != nil {
		for _, k := range *l {
			k.Wake()
		}
	}
}

// Watch wakes w at every commit. A periodic poll repeats the wake-up, so a lost one delays w by about PollInterval.
func (s *Shard) Watch(w Waker) {
	k := &s.watchers
	k.mu.Lock()
	defer k.mu.Unlock()
	k.store(append(slices.Clone(k.load()), w))
	if k.timer == nil {
		k.seen = s.mark.Load()
		k.timer = time.AfterFunc(s.pollDelay(), s.poll)
	}
}

// Unwatch reverses one call of Watch.
func (s *Shard) Unwatch(w Waker) {
	k := &s.watchers
	k.mu.Lock()
	defer k.mu.Unlock()
	l := slices.Clone(k.load())
	if i := slices.Index(l, w); i >= 0 {
		k.store(slices.Delete(l, i, i+1))
	}
	if len(k.load()) == 0 && k.timer != nil {
		k.timer.Stop()
		k.timer = nil
	}
}

func (w *watchers) load() []Waker {
	if l := w.list.Load(); l != nil {
		return *l
	}
	return nil
}

func (w *watchers) store(l []Waker) { w.list.Store(&l) }

// poll wakes the watchers if the committed mark has changed since the last poll. It runs only while there are watchers.
func (s *Shard) poll() {
	k := &s.watchers
	k.mu.Lock()
	mark := s.mark.Load()
	moved := mark != k.seen
	k.seen = mark
	if k.timer != nil {
		k.timer.Reset(s.pollDelay())
	}
	k.mu.Unlock()
	if moved {
		k.wake()
	}
}

// pollDelay returns PollInterval with ±12.5% jitter, so that shards opened together do not poll together.
func (s *Shard) pollDelay() time.Duration {
	d := s.cfg.PollInterval
	return d - d/8 + time.Duration(s.cfg.Jitter()*float64(d)/4)
}
