package client

import (
	"slices"
	"time"
)

// A suspect is isolated for minIsolation up to its third delivery, which is usually its first as a suspect. A later crash
// still counts against it, although another record may be the cause. The time therefore doubles with each further
// delivery, so that a slow but harmless record can finish alone before it runs out of attempts.
const (
	minIsolation = 5 * time.Second
	maxIsolation = 5 * time.Minute
)

func isolationTime(attempts uint32) time.Duration {
	return min(minIsolation<<min(max(attempts, 3)-3, 16), maxIsolation)
}

// mayStart reports whether a handler may take the first queued job. A suspect waits for the running handlers, except
// those that have run for its isolation time.
func (q *jobQueue) mayStart() bool {
	if len(q.jobs) == 0 || q.isolated != nil {
		return false
	}
	j := q.jobs[0]
	return !j.suspect || !slices.ContainsFunc(q.slots, func(w *slot) bool {
		return w.job != nil && time.Since(w.startedAt) < isolationTime(j.Attempts)
	})
}

// expireIsolation lets other jobs start beside a suspect that has run for its isolation time.
func (q *jobQueue) expireIsolation(now time.Time) {
	if w := q.isolated; w != nil && now.Sub(w.startedAt) >= isolationTime(w.job.Attempts) {
		q.isolated = nil
	}
}
