package route

import (
	"fmt"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// handleAck completes the entry of an acknowledgement. It ignores an entry that has already timed out.
func (l *link) handleAck(a *wire.Ack) error {
	l.mu.Lock()
	e := l.sent[a.RequestID]
	switch {
	case a.RequestID > l.lastStartedID:
		l.mu.Unlock()
		return fmt.Errorf("%w: response from %s to unknown publish %d", errMalformedFrame, l.node, a.RequestID)
	case e == nil:
		l.mu.Unlock()
		return nil
	}
	r, place := resultOf(a, e.owner), e.place
	early := a.RequestID > l.lastWrittenID // the writer still uses the records
	var blocked []*Place
	if early {
		e.earlyResult, e.hasEarlyResult, e.hint = r, true, hintOf(a)
	} else {
		blocked = l.remove(e)
	}
	l.mu.Unlock()
	if early {
		return nil
	}
	place.recordHint(hintOf(a))
	place.handleResult(e, r, true)
	for _, p := range blocked {
		p.sendWaiting()
	}
	return nil
}

// remove takes e out of the sent entries, and returns the shard handles that may now resume. The caller holds mu.
func (l *link) remove(e *entry) []*Place {
	delete(l.sent, e.id)
	l.bytes -= e.size()
	if l.closing && len(l.sent)+len(l.queued) == 0 {
		l.stop()
	}
	blocked := l.blockedHandles
	l.blockedHandles = nil
	return blocked
}

// markWritten records that the writer no longer uses a batch's records, and completes the entries whose results arrived
// early. The others may be completed and reused at any time afterwards.
func (l *link) markWritten(batch []*entry) {
	var early []*entry
	var blocked []*Place
	l.mu.Lock()
	for _, e := range batch {
		l.lastWrittenID = e.id
		if e.hasEarlyResult {
			early = append(early, e)
			blocked = append(blocked, l.remove(e)...)
		}
	}
	l.mu.Unlock()
	for _, e := range early {
		e.place.recordHint(e.hint)
		e.place.handleResult(e, e.earlyResult, true)
	}
	for _, p := range blocked {
		p.sendWaiting()
	}
}

// expireBy schedules a check for expired entries no later than deadline. The caller holds mu.
func (l *link) expireBy(deadline time.Time) {
	if l.nextExpiry.IsZero() || deadline.Before(l.nextExpiry) {
		l.nextExpiry = deadline
	}
}

// expire fails the entries whose deadlines have passed.
func (l *link) expire(now time.Time) {
	l.mu.Lock()
	if l.nextExpiry.IsZero() || now.Before(l.nextExpiry) {
		l.mu.Unlock()
		return
	}
	l.nextExpiry = time.Time{}
	var expired []*entry
	for id, e := range l.sent {
		switch {
		case now.Before(e.deadline) || id > l.lastWrittenID: // the writer has its own deadline
			l.expireBy(e.deadline)
		default:
			expired = append(expired, e)
		}
	}
	var blocked []*Place
	for _, e := range expired {
		blocked = append(blocked, l.remove(e)...)
	}
	var unsent []*entry
	keep := l.queued[:0]
	for _, e := range l.queued {
		if now.Before(e.deadline) {
			keep = append(keep, e)
			l.expireBy(e.deadline)
			continue
		}
		unsent = append(unsent, e)
		l.bytes -= e.size()
	}
	clear(l.queued[len(keep):])
	l.queued = keep
	l.mu.Unlock()
	for _, e := range expired {
		e.place.handleTimeout(e, unknownOutcomeError("timed out waiting for the shard's broker; the publish may have been written"))
	}
	for _, e := range unsent {
		e.place.handleTimeout(e, e.timeoutError(stream.ReasonOwnerUnavailable))
	}
	for _, p := range blocked {
		p.sendWaiting()
	}
}
