package replica

import (
	"time"

	"felix.dev/felix/broker/internal/base/commitdelay"
	"felix.dev/felix/broker/stream"
)

// beginDelay starts the commit delay if e is the only entry in flight. During the delay, the proposer waits briefly for
// more publishes, so that they share the next entry.
func (w *proposer) beginDelay(e *inflightEntry, expiry *time.Timer) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.inflight != 1 {
		return
	}
	now := time.Now()
	c := commitdelay.Commit{Duration: now.Sub(e.proposedAt), Publishes: len(e.items), Records: delayWeights(e.items), Queued: delayWeights(w.waiting)}
	if limit := w.delay.Begin(now, c); limit > 0 {
		expiry.Reset(limit)
	}
}

// expireDelay ends the commit delay and proposes the publishes that were queued during it.
func (w *proposer) expireDelay() {
	w.mu.Lock()
	w.delay.Update(time.Now(), 0)
	start := w.startLocked()
	w.mu.Unlock()
	if start {
		w.send()
	}
}

// delayWeight returns the number of records in p. A state command without records counts as one.
func delayWeight(p *stream.Publish) int { return max(1, int(p.Records.Count)) }

func delayWeights(items []pendingPublish) (records int) {
	for i := range items {
		records += delayWeight(items[i].p)
	}
	return records
}
