package stream

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/wire"
)

// blockedRetry is when a publish that was refused for a reader may come again.
const blockedRetry = 250 * time.Millisecond

// blockers are the subscriptions whose lag makes publishers wait.
type blockers struct {
	count   atomic.Int32
	waiting atomic.Bool   // the sequencer waits for one of them
	moved   chan struct{} // capacity 1

	mu   sync.Mutex
	subs map[*Subscription]time.Time // since when it has held the sequencer up; zero: it does not
}

func (b *blockers) any() bool { return b.count.Load() > 0 }

func (b *blockers) add(s *Subscription) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if s.queue.Load().OnFull != Block { // checked under mu, because the policy can change
		return
	}
	if b.subs == nil {
		b.subs = make(map[*Subscription]time.Time)
	}
	if _, ok := b.subs[s]; !ok {
		b.count.Add(1)
	}
	b.subs[s] = time.Time{}
}

func (b *blockers) remove(s *Subscription) {
	b.mu.Lock()
	if _, ok := b.subs[s]; ok {
		delete(b.subs, s)
		b.count.Add(-1)
	}
	b.mu.Unlock()
	b.signal()
}

// signal lets a waiting sequencer look again.
func (b *blockers) signal() {
	if b.waiting.Load() {
		select {
		case b.moved <- struct{}{}:
		default:
		}
	}
}

// oldest is the position that a memory shard's ring must keep batches from: what a
// blocking subscription still needs is not evicted.
func (b *blockers) oldest() (at position) {
	at = position{math.MaxUint64, math.MaxUint64}
	b.mu.Lock()
	defer b.mu.Unlock()
	for s := range b.subs {
		if p := s.position(); p.bytes < at.bytes {
			at = p
		}
	}
	return at
}

// full finds a subscription without room behind what is staged, and ends those that
// had none for limit. It returns when the next one's time is up.
func (b *blockers) full(staged, committed position, now time.Time, limit time.Duration) (deadline time.Time, held bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for s, since := range b.subs {
		at := s.position()
		if !s.queue.Load().full(staged.minus(at)) {
			b.subs[s] = time.Time{}
			continue
		}
		if since.IsZero() || committed.minus(at) == (position{}) { // the log keeps it waiting
			since = now
			b.subs[s] = now
		}
		if now.Sub(since) >= limit {
			delete(b.subs, s)
			b.count.Add(-1)
			s.overflow.Store(true)
			continue
		}
		if d := since.Add(limit); !held || d.Before(deadline) {
			deadline, held = d, true
		}
	}
	return deadline, held
}

// waitForRoom is OnFull: Block. It waits until no blocking subscription is full,
// ends the ones that stay full for the block timeout, and gives up for the publishes
// at hand when the first, handed in since then, has waited for the publish wait: those
// publishers are told and nothing was written.
func (s *Shard) waitForRoom(since time.Time, publishes int) error {
	if !s.blockers.any() {
		return nil
	}
	b := &s.blockers
	b.waiting.Store(true)
	defer b.waiting.Store(false)
	for s.refusing() == nil { // else append says why
		now := s.cfg.Now()
		if since.IsZero() { // the subscription is newer than the publish
			since = now
		}
		deadline, full := b.full(s.writer.pendingEnd(), s.tail.position(), now, s.cfg.BlockTimeout)
		if !full {
			return nil
		}
		giveUp := since.Add(s.cfg.PublishWait)
		if !now.Before(giveUp) {
			s.blocked.Add(uint64(publishes))
			return &Error{
				Code: wire.CodeOverloaded, Retry: wire.RetryAfter, RetryAfter: blockedRetry, Reason: ReasonSubscriberBlocking,
				Message: "a subscriber's queue is full and OnFull is Block; nothing was written",
			}
		}
		if giveUp.Before(deadline) {
			deadline = giveUp
		}
		if b.wait(deadline.Sub(now), s.closing) {
			return nil
		}
	}
	return nil
}

// AwaitRoom is OnFull: Block where it is not publishers that are held up but who feeds
// a mirror: it waits until no blocking reader is full, and ends those that stay so for
// the block timeout. The feeding goroutine's.
func (s *Shard) AwaitRoom(ctx context.Context) error {
	if !s.blockers.any() {
		return nil
	}
	b := &s.blockers
	b.waiting.Store(true)
	defer b.waiting.Store(false)
	for {
		now := s.cfg.Now()
		deadline, full := b.full(s.tail.position(), s.tail.position(), now, s.cfg.BlockTimeout)
		if !full {
			return nil
		}
		if b.wait(deadline.Sub(now), ctx.Done()) {
			return context.Cause(ctx)
		}
	}
}

// wait waits until a subscription has moved or the time is up, and says whether over was
// closed before.
func (b *blockers) wait(within time.Duration, over <-chan struct{}) bool {
	timer := time.NewTimer(within)
	defer timer.Stop()
	select {
	case <-b.moved:
		return false
	case <-timer.C:
		return false
	case <-over:
		return true
	}
}
