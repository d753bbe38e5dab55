package commitdelay

import "time"

const (
	// Max is the longest time that a commit waits for further publishes.
	Max = 8 * time.Millisecond
	// maxDelayFactor limits a delay to this multiple of the previous commit's duration.
	maxDelayFactor = 3
	// minCommitDuration is the commit duration below which no delay is started, because waiting would gain too little.
	minCommitDuration = 100 * time.Microsecond
	// maxBackoffLevel caps backoffLevel, which each failed delay raises. At the cap, 510 commits pass between delays, so
	// failed delays do not affect the 99th percentile of latency.
	maxBackoffLevel = 9
	// A late delay passes its review if the next commit has at least gatheredRatio times as many records as were queued
	// while that commit ran.
	gatheredRatio = 8
)

// Commit describes a finished commit.
type Commit struct {
	// Duration is the commit's duration, from its start until it was durable.
	Duration time.Duration
	// Publishes and Records count the publishes and records in the commit.
	Publishes, Records int
	// Queued is the number of records that wait for the next commit.
	Queued int
}

// Delay is the commit delay state of one publish queue. The zero value is ready to use.
type Delay struct {
	awaitedRecords              int       // number of records that the delay still waits for; 0 if no delay is active
	earlyDeadline, deadline     time.Time // a delay that completes between the two is late; at deadline it fails
	needsReview                 bool      // the last delay completed after earlyDeadline, so review must evaluate it
	retried                     bool      // an earlier late delay failed its review, so the next failed review counts as a failed delay
	backoffLevel, commitsToSkip int       // after a failed delay, 2^backoffLevel - 2 commits run without a delay
}

// Begin starts a delay and returns its maximum duration, or 0 for no delay. Call it before c is acknowledged, and only
// if no other commit is in flight.
func (d *Delay) Begin(now time.Time, c Commit) time.Duration {
	if d.needsReview {
		d.review(c)
	}
	d.awaitedRecords = 0
	switch {
	case c.Duration < minCommitDuration || c.Publishes == 1 && c.Queued == 0:
		return 0
	case d.commitsToSkip > 0:
		d.commitsToSkip--
		return 0
	}
	limit := min(maxDelayFactor*c.Duration, Max)
	d.awaitedRecords, d.earlyDeadline, d.deadline = c.Records, now.Add(c.Duration*2/3), now.Add(limit)
	return limit
}

// review decides whether a delay that completed late was useful, using the commit c that followed it. Publishers that
// wait for acknowledgements queue little during c, whereas rate-limited publishers keep sending. One failure is
// tolerated, because bringing several sets of publishers into the same commit can take two delays.
func (d *Delay) review(c Commit) {
	d.needsReview = false
	switch {
	case c.Records >= gatheredRatio*c.Queued:
		d.recordHit()
	case d.retried:
		d.recordMiss()
	default:
		d.retried = true
	}
}

// Active reports whether the next commit should wait.
func (d *Delay) Active() bool { return d.awaitedRecords > 0 }

// Update counts newly queued records. The delay ends once they match the previous commit's count, or at its deadline.
func (d *Delay) Update(now time.Time, records int) {
	switch {
	case !d.Active():
	case !now.Before(d.deadline):
		d.recordMiss()
	case records < d.awaitedRecords:
		d.awaitedRecords -= records
	case now.Before(d.earlyDeadline): // only publishers that were waiting for the acknowledgement respond this quickly
		d.recordHit()
	default:
		d.awaitedRecords, d.needsReview = 0, true
	}
}

func (d *Delay) recordHit() {
	d.awaitedRecords, d.retried, d.backoffLevel = 0, false, max(d.backoffLevel-1, 0)
}

func (d *Delay) recordMiss() {
	d.awaitedRecords, d.retried, d.backoffLevel = 0, false, min(d.backoffLevel+1, maxBackoffLevel)
	d.commitsToSkip = 1<<d.backoffLevel - 2
}
