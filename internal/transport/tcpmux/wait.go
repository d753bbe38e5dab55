package tcpmux

import "time"

// signal wakes one waiter. A notification without a waiter is kept for the next one. Notifying a nil signal has
// no effect.
type signal chan struct{}

func newSignal() signal { return make(signal, 1) }

func (s signal) notify() {
	select {
	case s <- struct{}{}:
	default:
	}
}

func (s signal) poll() bool {
	select {
	case <-s:
		return true
	default:
		return false
	}
}

func expired(deadline time.Time) bool { return !deadline.IsZero() && time.Until(deadline) <= 0 }

// await blocks until one of the two signals is notified or the deadline passes. It reports whether it was woken by the
// event signal, which may be nil. A zero deadline never expires.
func await(changed, event signal, deadline time.Time) bool {
	var timeout <-chan time.Time
	if !deadline.IsZero() {
		timer := time.NewTimer(time.Until(deadline))
		defer timer.Stop()
		timeout = timer.C
	}
	select {
	case <-event:
		return true
	case <-changed:
	case <-timeout:
	}
	return false
}
