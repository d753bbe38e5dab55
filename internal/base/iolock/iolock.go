package iolock

import "sync"

var simulated bool

// Simulate makes all locks of this package compatible with simulated time. Call it from an init function.
func Simulate() { simulated = true }

// Mutex is a sync.Mutex that may be held across I/O.
type Mutex struct {
	plain sync.Mutex
	queue fifoLock
}

// Lock locks m.
func (m *Mutex) Lock() {
	if simulated {
		m.queue.acquire(true, true)
		return
	}
	m.plain.Lock()
}

// TryLock locks m if it is free, and reports whether it did.
func (m *Mutex) TryLock() bool {
	if simulated {
		return m.queue.acquire(true, false)
	}
	return m.plain.TryLock()
}

// Unlock unlocks m.
func (m *Mutex) Unlock() {
	if simulated {
		m.queue.release(true)
		return
	}
	m.plain.Unlock()
}

// RWMutex is a sync.RWMutex that may be held across I/O.
type RWMutex struct {
	plain sync.RWMutex
	queue fifoLock
}

// Lock locks m for writing.
func (m *RWMutex) Lock() {
	if simulated {
		m.queue.acquire(true, true)
		return
	}
	m.plain.Lock()
}

// TryLock locks m for writing if it is free, and reports whether it did.
func (m *RWMutex) TryLock() bool {
	if simulated {
		return m.queue.acquire(true, false)
	}
	return m.plain.TryLock()
}

// Unlock undoes Lock.
func (m *RWMutex) Unlock() {
	if simulated {
		m.queue.release(true)
		return
	}
	m.plain.Unlock()
}

// RLock locks m for reading.
func (m *RWMutex) RLock() {
	if simulated {
		m.queue.acquire(false, true)
		return
	}
	m.plain.RLock()
}

// RUnlock undoes RLock.
func (m *RWMutex) RUnlock() {
	if simulated {
		m.queue.release(false)
		return
	}
	m.plain.RUnlock()
}

// Once is a sync.Once whose function may wait for I/O.
type Once struct {
	mu   Mutex
	done bool
}

// Do calls f the first time. Later calls wait until f has returned.
func (o *Once) Do(f func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.done {
		o.done = true
		f()
	}
}

// OnceValue is a sync.OnceValue whose function may wait for I/O.
func OnceValue[T any](f func() T) func() T {
	var once Once
	var value T
	return func() T {
		once.Do(func() { value = f() })
		return value
	}
}
