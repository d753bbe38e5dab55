package client

import (
	"slices"
	"time"

	"felix.dev/felix/broker/wire"
)

// A suspect is isolated for minIsolation up to its third delivery, which is usually its first as a suspect. A later crash
// does not count against it, because another record may be the cause. The time doubles with each further delivery, so
// that a slow record eventually finishes or crashes alone. At maxIsolation every crash counts, which ends a crash loop.
const (
	minIsolation = 5 * time.Second
	maxIsolation = 5 * time.Minute
)

// blame is whether the broker would count a crash against a suspect.
type blame uint8

const (
	blameNone        blame = iota
	blameRequested         // the start action awaits its response
	blameRecorded          // the broker has applied the start action
	blameWithdrawing       // the claim's next extension undoes the start action
)

func (j *job) isolationTime() time.Duration {
	if j.terms.keepsBlame {
		return maxIsolation
	}
	return min(minIsolation<<min(max(j.Attempts, 3)-3, 16), maxIsolation)
}

// brokerKeepsBlame reports whether a connected broker is too old to undo a start action.
func (c *Client) brokerKeepsBlame() (keeps bool) {
	c.pool.Each(func(cn *conn, _ int) { keeps = keeps || !cn.featuresHi.Has(wire.FeatureHiGroupRuns) })
	return keeps
}

// mayStart reports whether a handler may take the first queued job. A suspect waits for the running handlers, except
// those that have run for its isolation time.
func (q *jobQueue) mayStart() bool {
	if len(q.jobs) == 0 || q.isolated != nil {
		return false
	}
	j := q.jobs[0]
	return !j.suspect || !slices.ContainsFunc(q.slots, func(w *slot) bool {
		return w.job != nil && time.Since(w.startedAt) < j.isolationTime()
	})
}

// requestBlame returns the start action for a suspect, or nothing if another running handler could cause a crash.
func (q *jobQueue) requestBlame(j *job) []wire.GroupRange {
	q.mu.Lock()
	defer q.mu.Unlock()
	shared := q.isolated == nil || slices.ContainsFunc(q.slots, func(w *slot) bool { return w.job != nil && w.job != j && !w.job.done })
	if shared && j.isolationTime() < maxIsolation {
		return nil
	}
	j.blame = blameRequested
	return []wire.GroupRange{j.outcome(wire.GroupActionStart)}
}

// recordBlame notes that a suspect's start action is no longer pending, so an extension cannot overtake it.
func (q *jobQueue) recordBlame(j *job) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if j.blame == blameRequested {
		j.blame = blameRecorded
	}
}

// expireIsolation lets other jobs start beside a suspect that has run for its isolation time, once the broker has
// confirmed that a crash no longer counts against it.
func (q *jobQueue) expireIsolation(now time.Time) {
	w := q.isolated
	if w == nil || now.Sub(w.startedAt) < w.job.isolationTime() {
		return
	}
	if j := w.job; j.blame == blameNone || j.isolationTime() == maxIsolation {
		q.isolated = nil
	} else if j.blame == blameRecorded {
		j.blame = blameWithdrawing
	}
}
