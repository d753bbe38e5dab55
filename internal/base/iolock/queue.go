package iolock

import (
	"sync"
	"sync/atomic"
)

// fifoLock is a reader-writer lock that serves callers in arrival order. It allocates its state on first use, so that
// it costs only a pointer outside a simulation.
type fifoLock struct{ state atomic.Pointer[fifoState] }

type fifoState struct {
	mu            sync.Mutex
	changed       sync.Cond
	next, serving uint64 // the next ticket to issue, and the ticket that may acquire the lock next
	readers       int
	hasWriter     bool
}

func (q *fifoLock) lock() *fifoState {
	if q.state.Load() == nil {
		s := new(fifoState)
		s.changed.L = &s.mu
		q.state.CompareAndSwap(nil, s)
	}
	s := q.state.Load()
	s.mu.Lock()
	return s
}

func (q *fifoLock) acquire(exclusive, wait bool) bool {
	s := q.lock()
	defer s.mu.Unlock()
	ticket := s.next
	blocked := func() bool { return s.serving != ticket || s.hasWriter || exclusive && s.readers > 0 }
	if !wait && blocked() {
		return false
	}
	for s.next++; blocked(); {
		s.changed.Wait()
	}
	s.serving++
	if s.hasWriter = exclusive; !exclusive {
		s.readers++
		s.changed.Broadcast() // the next waiter may also be a reader and can share the lock
	}
	return true
}

func (q *fifoLock) release(exclusive bool) {
	s := q.lock()
	defer s.mu.Unlock()
	switch {
	case exclusive && s.hasWriter:
		s.hasWriter = false
	case !exclusive && s.readers > 0:
		s.readers--
	default:
		panic("iolock: unlock of an unlocked lock")
	}
	s.changed.Broadcast()
}
