package server

import (
	"errors"
	"log/slog"
	"sync"
	"time"

	"felix.dev/felix/broker/bufpool"
	"felix.dev/felix/broker/wire"
)

// stalledFrameAge is how long a frame can take to arrive while other frames are rejected for lack of its memory.
const stalledFrameAge = 10 * time.Second

// errNoFrameMemory reports that a frame's payload was left unread.
var errNoFrameMemory = errors.New("server: too many frames are partially received")

// frameBudgets limits the memory of partially received frames. Small frames have their own quarter, so that slow
// uploads cannot block them.
type frameBudgets struct{ small, large *budget }

func newFrameBudgets(limit int64) frameBudgets {
	return frameBudgets{small: newBudget(limit / 4), large: newBudget(limit - limit/4)}
}

func (b frameBudgets) of(h wire.Header) *budget {
	if h.Length > largeFrame {
		return b.large
	}
	return b.small
}

// partialFrames tracks the frames that all connections are receiving.
type partialFrames struct {
	budgets frameBudgets

	mu     sync.Mutex
	frames map[*session]partialFrame
}

type partialFrame struct {
	since         time.Time
	tenant, total *budget
}

// readPayload reads a frame within the budgets of its tenant and of the broker. The caller owns the buffer, also
// with an error.
func (s *session) readPayload(h wire.Header) (buf *bufpool.Buffer, err error) {
	err = s.withFrameMemory(h, func() error {
		buf, err = readPayload(s.frames, h)
		return err
	})
	return buf, err
}

// withFrameMemory calls read while the frame counts against those budgets. Frames that fit the first buffer, and those
// before authentication, are limited by stream counts instead.
func (s *session) withFrameMemory(h wire.Header, read func() error) error {
	if h.Length <= firstBytes || s.home == nil {
		return read()
	}
	all, cost := &s.srv.partial, frameCost(h.Length)
	f := partialFrame{tenant: s.home.partial.of(h), total: all.budgets.of(h)}
	if !f.tenant.acquire(cost, &s.waitBudget) {
		all.evictStalled(f.tenant, time.Now())
		return errNoFrameMemory
	}
	defer f.tenant.release(cost)
	if !f.total.acquire(cost, &s.waitBudget) {
		all.evictStalled(f.total, time.Now())
		return errNoFrameMemory
	}
	defer f.total.release(cost)
	f.since = time.Now()
	all.mu.Lock()
	all.frames[s] = f
	all.mu.Unlock()
	err := read()
	all.mu.Lock()
	delete(all.frames, s)
	all.mu.Unlock()
	return err
}

// evictStalled ends the streams whose frames have occupied an exhausted budget for too long.
func (p *partialFrames) evictStalled(exhausted *budget, now time.Time) {
	var stalled []*session
	p.mu.Lock()
	for s, f := range p.frames {
		if (f.tenant == exhausted || f.total == exhausted) && now.Sub(f.since) >= stalledFrameAge {
			stalled = append(stalled, s)
			delete(p.frames, s)
		}
	}
	p.mu.Unlock()
	for _, s := range stalled {
		s.srv.log.Warn("ending a stream whose incomplete frame blocks other publishes", slog.String("remote", s.conn.remote))
		s.in.CancelRead(0)
	}
}
