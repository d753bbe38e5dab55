package route

import (
	"time"

	"felix.dev/felix/broker/stream"
)

// watch resumes queued publishes when the table changes, and expires those that have waited too long. It sleeps while
// no publishes are queued.
func (f *Forwarder) watch() {
	watched := make(map[*Place]time.Time) // the time of each handle's next check
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		// Get the channel before the lookups, so that no change is missed.
		changed := f.cfg.Table.Changed()
		for p := range watched {
			f.checkHandle(watched, p)
		}
		for again := true; again; {
			timer.Reset(f.timeUntilNextCheck(watched))
			select {
			case <-changed:
				again = false
			case <-timer.C:
				now := f.now()
				for p, at := range watched {
					if !now.Before(at) {
						f.checkHandle(watched, p)
					}
				}
			case <-f.wake:
				f.mu.Lock()
				dirty := f.dirty
				f.dirty = nil
				f.mu.Unlock()
				for _, p := range dirty {
					f.checkHandle(watched, p)
				}
			case <-f.closing:
				return
			}
		}
	}
}

func (f *Forwarder) checkHandle(watched map[*Place]time.Time, p *Place) {
	p.send(maxWatcherSends)
	if at, more := p.expire(f.now()); more {
		watched[p] = at
	} else {
		delete(watched, p)
	}
}

// maxWatcherSends is how many publishes of one shard the watch goroutine sends before it moves on to other shards.
const maxWatcherSends = 1024

func (f *Forwarder) timeUntilNextCheck(watched map[*Place]time.Time) time.Duration {
	next := time.Hour
	now := f.now()
	for _, at := range watched {
		next = min(next, at.Sub(now))
	}
	return max(next, 0)
}

// expire fails the publishes that have waited too long, and returns the time of the next check. The second result is
// false if the handle needs no check until the next call of scheduleCheck.
func (p *Place) expire(now time.Time) (at time.Time, more bool) {
	var rejected []*entry
	p.mu.Lock()
	if !p.nextExpiry.IsZero() && !now.Before(p.nextExpiry) {
		p.nextExpiry = time.Time{}
		p.waiting = p.removeExpired(p.waiting, now, &rejected)
		p.returned = p.removeExpired(p.returned, now, &rejected)
		if p.awaitingDestination {
			n := len(p.waiting) + len(p.returned)
			p.f.addHeld(n - p.heldCount)
			p.heldCount = n
		}
	}
	if len(p.waiting)+len(p.returned) > 0 {
		at, more = p.nextExpiry, true
		if p.awaitingDestination && p.retryAt.After(now) && p.retryAt.Before(at) {
			at = p.retryAt
		}
	} else {
		p.stopAwaitingDestination()
		p.nextExpiry = time.Time{}
		// A busy shard's queue empties often. Watching the handle a little longer is cheaper than rescheduling it each
		// time.
		at = p.watchedSince.Add(p.f.cfg.HoldTime)
		more = p.watched && now.Before(at)
		p.watched = more
	}
	p.mu.Unlock()
	finishAll(rejected)
	return at, more
}

// removeExpired moves the timed-out publishes of list to rejected, and returns the rest. The caller holds mu.
func (p *Place) removeExpired(list []*entry, now time.Time, rejected *[]*entry) []*entry {
	keep := list[:0]
	for _, e := range list {
		due := e.expiry(p.f.cfg.HoldTime, p.awaitingDestination)
		if now.Before(due) {
			p.trackExpiry(due)
			keep = append(keep, e)
			continue
		}
		p.bytes -= e.size()
		reason := p.holdReason
		if !p.awaitingDestination {
			reason = stream.ReasonOwnerUnavailable
		}
		e.lastErr = e.timeoutError(reason)
		*rejected = append(*rejected, e)
	}
	clear(list[len(keep):])
	return keep
}
