package client

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/base/sleep"
)

const (
	// maxRunLength limits the records of a run, and with it those that a crash makes the broker deliver one at a time.
	maxRunLength = 1000
	// runAckDelay is how long an acknowledgement waits for those of the run's next records.
	runAckDelay = 10 * time.Millisecond
	// noDeadline is a wire.GroupRange.Deadline that matches no claim. A release with it ends only a claim that a seek
	// has revoked.
	noDeadline = 1
)

var errBadRun = errors.New("a run does not list distinct records of the response in ascending order")

// keyRun is the consecutive records of one key that a job handles in order, under one claim. After each record the job
// returns to the end of the queue, so that keys take turns. jobQueue.mu guards the fields.
type keyRun struct {
	records []Delivery
	at      int // the index of job.Delivery
	began   time.Time
	cut     bool // no further record starts
}

// remaining returns the number of records after the current one. r may be nil.
func (r *keyRun) remaining() int {
	if r == nil {
		return 0
	}
	return len(r.records) - r.at - 1
}

func searchDeliveries(deliveries []Delivery, offset uint64) (int, bool) {
	return slices.BinarySearchFunc(deliveries, offset, func(d Delivery, o uint64) int { return cmp.Compare(d.Offset, o) })
}

// joinRuns merges the jobs of each run into the first of them. jobs has one element for each delivery.
func joinRuns(jobs []job, deliveries []Delivery, runs [][]uint64) ([]job, error) {
	if len(runs) == 0 {
		return jobs, nil
	}
	for _, offsets := range runs {
		run := &keyRun{records: make([]Delivery, 0, min(len(offsets), len(jobs)))}
		var head *job
		for n, offset := range offsets {
			i, found := searchDeliveries(deliveries, offset)
			if !found || jobs[i].run != nil || n > 0 && offset < offsets[n-1] {
				return nil, &ProtocolError{Where: whereControl, Err: errBadRun}
			}
			if jobs[i].run, run.records = run, append(run.records, deliveries[i]); head == nil {
				head = &jobs[i]
			} else {
				head.size, jobs[i].done = head.size+jobs[i].size, true
			}
		}
	}
	return slices.DeleteFunc(jobs, func(j job) bool { return j.done }), nil
}

// countFollowers adds n records that wait inside a run to the used capacity.
func (q *jobQueue) countFollowers(s *shardQueue, n int) {
	q.followers += n
	s.unfinished += n
}

// admitRuns gives the free capacity to the runs among a poll's queued jobs, and cuts the other runs.
func (q *jobQueue) admitRuns(jobs []job, free int) {
	for i := range jobs {
		if j := &jobs[i]; j.run != nil {
			if j.run.began = j.queuedAt; free <= 0 {
				q.cutRun(j)
			}
			free -= j.run.remaining()
		}
	}
}

// cutRun makes a job stop after its current record, and frees the capacity of the others.
func (q *jobQueue) cutRun(j *job) {
	if !j.run.cut {
		j.run.cut = true
		q.countFollowers(j.shard, -j.run.remaining())
	}
}

// advanceRun acknowledges a job's record and moves the job to its next record. The caller's slot must then call take.
func (q *jobQueue) advanceRun(j *job, ack wire.GroupRange, took time.Duration) {
	s := j.shard
	if took >= runAckDelay {
		sleep.Wake(s.wakeSettle)
	} else if s.outcomes.len() == 0 { // otherwise the batch is already scheduled
		time.AfterFunc(runAckDelay, func() { sleep.Wake(s.wakeSettle) })
	}
	s.outcomes.ranges = appendRange(s.outcomes.ranges, ack)
	if !j.run.cut {
		q.countFollowers(s, -1)
	}
	j.run.at++
	j.Delivery = j.run.records[j.run.at]
}

// continueRun queues the job of a slot for its next record, or releases that record.
func (q *jobQueue) continueRun(w *slot) {
	j, now := w.job, time.Now()
	if q.stopped || j.run.cut || w.ctx.Err() != nil || now.Sub(j.claimedAt) >= j.terms.visibility {
		q.release(j)
		return
	}
	j.queuedAt, q.jobs = now, append(q.jobs, j)
}

// abandonRun gives up the records after a job's current one. The broker takes them back with the current record's
// outcome, unless a seek has moved the claim to the run's last record.
func (q *jobQueue) abandonRun(j *job) {
	q.cutRun(j)
	q.pace.runAbandoned()
	last, s := &j.run.records[len(j.run.records)-1], j.shard
	s.outcomes.ranges = append(s.outcomes.ranges,
		wire.GroupRange{Action: wire.GroupActionRelease, Offset: last.Offset, Count: 1, Attempts: last.Attempts, Deadline: noDeadline})
}

// endStaleRuns stops the runs of a shard that have lost their claim, as a stale acknowledgement among ranges shows.
func (q *jobQueue) endStaleRuns(s *shardQueue, ranges []wire.GroupRange, stale map[uint64]int) {
	rejected := make(map[uint64]bool)
	for _, r := range ranges {
		for offset := r.Offset; r.Action == wire.GroupActionAck && offset < r.Offset+uint64(r.Count); offset++ {
			if stale[offset] > 0 {
				rejected[offset] = true
			}
		}
	}
	if len(rejected) == 0 {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.eachUnfinished(func(j *job) {
		if j.shard == s && j.run != nil && slices.ContainsFunc(j.run.records[:j.run.at], func(d Delivery) bool { return rejected[d.Offset] }) {
			q.claimLost(j)
		}
	})
	q.removeLostJobs()
}
