package client

import (
	"slices"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/base/sleep"
	"felix.dev/felix/internal/rules/grouppolicy"
)

// maintainLoop calls maintain periodically until done is closed.
func (q *jobQueue) maintainLoop(done <-chan struct{}) {
	for {
		select {
		case <-time.After(q.maintain(time.Now())):
		case <-q.wakeMaintenance:
		case <-done:
			return
		}
	}
}

// maintain applies the queue's time limits and schedules the extension of claims. It returns the time until its next
// call.
func (q *jobQueue) maintain(now time.Time) time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.jobs) > 0 && now.Sub(q.jobs[0].queuedAt) > maxQueueTime { // the handlers have become slower
		q.releaseQueued()
		q.pace.reset()
	}
	for _, s := range q.shards {
		if s.reserved > 0 && now.Sub(s.reservedAt) >= maxReservation {
			q.endReservation(s)
		}
	}
	q.expireIsolation(now)
	q.eachUnfinished(func(j *job) {
		if j.run != nil && now.Sub(j.run.began) > maxQueueTime {
			q.cutRun(j)
		}
		switch age := now.Sub(j.claimedAt); {
		case age >= j.terms.visibility: // the broker was unreachable, or the process was suspended
			q.claimLost(j)
		case (age >= min(j.terms.visibility/3, maxExtensionInterval) || j.blame == blameWithdrawing) && !j.renewing:
			j.renewing, j.shard.renewals = true, append(j.shard.renewals, j)
			sleep.Wake(j.shard.wakeSettle)
		}
	})
	q.removeLostJobs()
	return q.interval
}

// eachUnfinished calls visit for the running and the queued jobs.
func (q *jobQueue) eachUnfinished(visit func(*job)) {
	for _, w := range q.slots {
		if w.job != nil && !w.job.done {
			visit(w.job)
		}
	}
	for _, j := range q.jobs {
		visit(j)
	}
}

// claimLost cancels a job's handler or, if the job is queued, releases it. The caller must then call removeLostJobs.
func (q *jobQueue) claimLost(j *job) {
	j.blame = blameNone
	if i := slices.IndexFunc(q.slots, func(w *slot) bool { return w.job == j }); i >= 0 {
		q.slots[i].cancel(ErrClaimLost)
	} else {
		q.release(j)
	}
}

func (q *jobQueue) removeLostJobs() {
	q.jobs = slices.DeleteFunc(q.jobs, func(j *job) bool { return j.done })
	if len(q.jobs) > 0 {
		q.runnable.Broadcast() // a suspect may have been blocking the other jobs
	}
	q.grantTurns()
}

// takeRenewals returns the unfinished jobs of a shard whose claims are due for an extension, and sets job.renewal.
func (q *jobQueue) takeRenewals(s *shardQueue) []*job {
	q.mu.Lock()
	defer q.mu.Unlock()
	jobs := slices.DeleteFunc(s.renewals, func(j *job) bool { return j.done })
	s.renewals = nil
	for _, j := range jobs {
		j.renewal = j.outcome(wire.GroupActionExtend)
		j.renewal.Millis = ceilMillis(j.terms.visibility)
		if j.blame == blameWithdrawing {
			j.renewal.Reason = grouppolicy.ReasonShared
		}
	}
	return jobs
}

// renewed applies the response to an extension. stale is the number of stale claims for each offset.
func (q *jobQueue) renewed(jobs []*job, stale map[uint64]int, deadline uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	now := time.Now()
	for _, j := range jobs {
		if j.renewal.Reason == grouppolicy.ReasonShared {
			j.blame = blameNone
			q.expireIsolation(now)
		}
		if stale[j.renewal.Offset] == 0 {
			j.claimedAt, j.deadline, j.renewing = now, deadline, false
			continue
		}
		stale[j.renewal.Offset]-- // a redelivered record can have two jobs, and then the earlier job has the stale claim
		if !j.done {
			q.claimLost(j)
		}
	}
	q.removeLostJobs()
}
