package commitdelay

import "time"

const (
	// Max is the longest delay.
	Max = 8 * time.Millisecond
	// maxRounds limits a delay relative to the duration of the previous commit.
	maxRounds = 3
	// minRound is the duration below which a commit is too cheap to wait for.
	minRound = 100 * time.Microsecond
	// maxMisses limits the backoff to 510 commits, which keeps failed delays out of the 99th percentile of latency.
	maxMisses = 9
	// A delay has gathered all publishers if its commit has this many times the records that arrive during the commit.
	gatheredRatio = 8
)

// Commit describes a finished commit.
type Commit struct {
	// Round is the time from its start until it was durable.
	Round time.Duration
	// Publishes and Records are its size.
	Publishes, Records int
	// Queued is the number of records that wait for the next commit.
	Queued int
}

// Delay is the state of one queue. The zero value is ready to use.
type Delay struct {
	awaited      int // records that have not arrived yet; 0 if there is no delay
	brief, until time.Time
	unproven     bool // the last delay completed after brief
	retried      bool // the one before did too, without gathering all publishers
	misses, skip int
}

// Begin is called before c is acknowledged, if no other commit is in flight. It returns the maximum delay, or 0 for none.
func (d *Delay) Begin(now time.Time, c Commit) time.Duration {
	if d.unproven {
		d.review(c)
	}
	d.awaited = 0
	switch {
	case c.Round < minRound || c.Publishes == 1 && c.Queued == 0:
		return 0
	case d.skip > 0:
		d.skip--
		return 0
	}
	limit := min(maxRounds*c.Round, Max)
	d.awaited, d.brief, d.until = c.Records, now.Add(c.Round*2/3), now.Add(limit)
	return limit
}

// review judges a long delay in hindsight. Paced publishers complete one too, but they keep publishing during its commit.
// Gathering several sets of publishers can take two delays.
func (d *Delay) review(c Commit) {
	d.unproven = false
	switch {
	case c.Records >= gatheredRatio*c.Queued:
		d.hit()
	case d.retried:
		d.miss()
	default:
		d.retried = true
	}
}

// Active reports whether the next commit should wait.
func (d *Delay) Active() bool { return d.awaited > 0 }

// Update counts new records and ends the delay if it is complete or has expired.
func (d *Delay) Update(now time.Time, records int) {
	switch {
	case !d.Active():
	case !now.Before(d.until):
		d.miss()
	case records < d.awaited:
		d.awaited -= records
	case now.Before(d.brief): // paced publishers need a whole round for that many records
		d.hit()
	default:
		d.awaited, d.unproven = 0, true
	}
}

func (d *Delay) hit() { d.awaited, d.retried, d.misses = 0, false, max(d.misses-1, 0) }

func (d *Delay) miss() {
	d.awaited, d.retried, d.misses = 0, false, min(d.misses+1, maxMisses)
	d.skip = 1<<d.misses - 2
}
