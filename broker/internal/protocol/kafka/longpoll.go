package kafka

import (
	"context"
	"time"

	"felix.dev/felix/internal/base/sleep"
)

// longPoll lets a connection's fetches wait for records, a deadline and the end of several contexts on one channel.
// A select over those and a new timer would be a large part of a small fetch.
type longPoll struct {
	woken    chan struct{}
	contexts []context.Context
	stops    []func() bool

	timer *time.Timer // nil until the first wait
	due   time.Time   // when timer fires, or has fired
}

// newLongPoll returns a longPoll whose waits end with any of the contexts. The caller must close it.
func newLongPoll(contexts ...context.Context) *longPoll {
	p := &longPoll{woken: make(chan struct{}, 1), contexts: contexts}
	for _, ctx := range contexts {
		p.stops = append(p.stops, context.AfterFunc(ctx, p.wake))
	}
	return p
}

// close releases the timer and the contexts. p may be nil.
func (p *longPoll) close() {
	if p == nil {
		return
	}
	for _, stop := range p.stops {
		stop()
	}
	if p.timer != nil {
		p.timer.Stop()
	}
}

// wake ends the current or next wait. It may be called from any goroutine.
func (p *longPoll) wake() { sleep.Wake(p.woken) }

// wait blocks until the deadline or a call of wake, and may return earlier. It returns false without blocking if the
// deadline has passed or a context has ended.
func (p *longPoll) wait(deadline time.Time) bool {
	now := time.Now()
	if !now.Before(deadline) {
		return false
	}
	for _, ctx := range p.contexts {
		if ctx.Err() != nil {
			return false
		}
	}
	// A timer that an earlier fetch has left running is not postponed. It causes at most one early return.
	if p.timer == nil {
		p.timer, p.due = time.AfterFunc(deadline.Sub(now), p.wake), deadline
	} else if !now.Before(p.due) || deadline.Before(p.due) {
		p.due = deadline
		p.timer.Reset(deadline.Sub(now))
	}
	<-p.woken
	return true
}
