package commitdelay

import "time"

const (
	// Max is the longest delay.
	Max = 8 * time.Millisecond
	// maxRounds limits a delay to this multiple of the previous commit's duration.
	maxRounds = 3
	// minRound is the commit duration below which a delay is not worthwhile.
	minRound = 100 * time.Microsecond
	// maxMisses limits the backoff to 510 commits, which keeps failed delays out of the 99th percentile of latency.
	maxMisses = 9
	// A delay succeeded if its commit has at least gatheredRatio times as many records as arrive during that commit.
	gatheredRatio = 8
)

// Commit describes a finished commit.
type Commit struct {
	// Round is the time from the start of the commit until it was durable.
	Round time.Duration
	// Publishes and Records count the publishes and records in the commit.
	Publishes, Records int
	// Queued is the number of records that wait for the next commit.
	Queued int
}

// Delay is the state of one queue. The zero value is ready to use.
type Delay struct {
	awaitedRecords          int // records that have not arrived yet; 0 if there is no delay
	earlyDeadline, deadline time.Time
	needsReview             bool // the last delay completed after earlyDeadline, so review must evaluate it
	retried                 bool // the delay before it also completed late, without gathering all publishers
	misses, commitsToSkip   int
}

// Begin is called before c is acknowledged, if no other commit is in flight. It returns the maximum delay, or 0 for none.
func (d *Delay) Begin(now time.Time, c Commit) time.Duration {
	if d.needsReview {
		d.review(c)
	}
	d.awaitedRecords = 0
	switch {
	case c.Round < minRound || c.Publishes == 1 && c.Queued == 0:
		return 0
	case d.commitsToSkip > 0:
		d.commitsToSkip--
		return 0
	}
	limit := min(maxRounds*c.Round, Max)
	d.awaitedRecords, d.earlyDeadline, d.deadline = c.Records, now.Add(c.Round*2/3), now.Add(limit)
	return limit
}

// review evaluates a delay that completed late, using the commit c that followed it. Rate-limited publishers also
// complete such a delay, but keep publishing during c. Gathering several sets of publishers can take two delays.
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

// Update counts new records and ends the delay if it is complete or has expired.
func (d *Delay) Update(now time.Time, records int) {
	switch {
	case !d.Active():
	case !now.Before(d.deadline):
		d.recordMiss()
	case records < d.awaitedRecords:
		d.awaitedRecords -= records
	case now.Before(d.earlyDeadline): // rate-limited publishers could not send that many so soon
		d.recordHit()
	default:
		d.awaitedRecords, d.needsReview = 0, true
	}
}

func (d *Delay) recordHit() { d.awaitedRecords, d.retried, d.misses = 0, false, max(d.misses-1, 0) }

func (d *Delay) recordMiss() {
	d.awaitedRecords, d.retried, d.misses = 0, false, min(d.misses+1, maxMisses)
	d.commitsToSkip = 1<<d.misses - 2
}
