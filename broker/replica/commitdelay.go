package replica

import (
	"time"

	"felix.dev/felix/broker/stream"
)

const (
	maxCommitDelay = 2 * time.Millisecond
	// maxDelayMisses limits the backoff to 126 entries.
	maxDelayMisses = 7
)

// commitDelay decides whether the next entry waits for the publishers that the last one acknowledged.
//
// Publishers that wait for each acknowledgement otherwise form two sets that take turns: one is replicated while the
// other is queued. Each record then takes two rounds of replication, and each round carries half of the records.
// Publishers that are distant or paced do not return in time, so consecutive misses disable the delay exponentially.
type commitDelay struct {
	awaited      int // records that have not arrived yet; 0 if there is no delay
	until        time.Time
	misses, skip int
}

// begin is called before an entry's records are acknowledged. round is its replication time, and queued reports whether
// publishes are waiting. It returns the maximum delay, or 0 for none.
func (d *commitDelay) begin(now time.Time, round time.Duration, records int, queued bool) time.Duration {
	limit := min(round*2/3, maxCommitDelay)
	d.awaited = 0
	switch {
	case limit <= 0 || records == 1 && !queued:
		return 0
	case d.skip > 0:
		d.skip--
		return 0
	}
	d.awaited, d.until = records, now.Add(limit)
	return limit
}

func (d *commitDelay) active() bool { return d.awaited > 0 }

// update counts new records and ends the delay if it is complete or has expired.
func (d *commitDelay) update(now time.Time, records int) {
	switch {
	case !d.active():
	case !now.Before(d.until):
		d.misses = min(d.misses+1, maxDelayMisses)
		d.awaited, d.skip = 0, 1<<d.misses-2
	case records >= d.awaited:
		d.awaited, d.misses = 0, 0
	default:
		d.awaited -= records
	}
}

// beginDelay starts the commit delay if e is the only entry in flight.
func (w *proposer) beginDelay(e *proposed, expiry *time.Timer) {
	records := 0
	for _, i := range e.items {
		records += delayWeight(i.p)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if now := time.Now(); w.inflight == 1 {
		if limit := w.delay.begin(now, now.Sub(e.sent), records, len(w.waiting) > 0); limit > 0 {
			expiry.Reset(limit)
		}
	}
}

// expireDelay proposes the publishes that arrived in time.
func (w *proposer) expireDelay() {
	w.mu.Lock()
	w.delay.update(time.Now(), 0)
	start := w.startLocked()
	w.mu.Unlock()
	if start {
		w.send()
	}
}

// delayWeight counts a state command without records as one record.
func delayWeight(p *stream.Publish) int { return max(1, int(p.Records.Count)) }
