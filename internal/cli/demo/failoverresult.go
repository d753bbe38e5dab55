package demo

import (
	"fmt"
	"io"
	"strings"
	"time"

	"felix.dev/felix/internal/text/term"
)

// FailoverResult is the result of Failover.
type FailoverResult struct {
	Brokers      int             `json:"brokers"`
	Published    uint64          `json:"published"`
	Acknowledged uint64          `json:"acknowledged"`
	Failed       uint64          `json:"failed"` // publishes that failed despite retries
	Lost         uint64          `json:"lost"`   // acknowledged records that never arrived, as the maximum over all subscribers
	Repeated     uint64          `json:"repeated"`
	Readers      []CounterResult `json:"readers"`
	Kills        []Kill          `json:"kills"`
	LongestPause Millis          `json:"longest_pause_ms"` // longest time between two acknowledgements of one publisher
	Claims       []Claim         `json:"claims"`
}

// CounterResult contains the counts of one subscriber.
type CounterResult struct {
	Name      string `json:"name"`
	Delivered uint64 `json:"delivered"`
	Lost      uint64 `json:"lost"`
	Repeated  uint64 `json:"repeated"`
	Moves     int    `json:"moves"` // number of times that the subscription resumed
}

// Kill describes one leader kill.
type Kill struct {
	Node     string `json:"node"`
	Leader   string `json:"leader"` // the new leader
	InFlight int    `json:"in_flight"`
	NextAck  Millis `json:"next_ack_ms"` // time from the kill to the first acknowledgement of a later publish
}

func (f *failover) result() FailoverResult {
	r := FailoverResult{Brokers: f.cfg.Brokers, Kills: f.kills}
	for _, p := range f.publishers {
		published, acked, failed, longest := p.counts()
		r.Published += published
		r.Acknowledged += acked
		r.Failed += failed
		r.LongestPause = max(r.LongestPause, Millis(longest))
	}
	for _, c := range append(append([]*seqChecker{}, f.subscribers...), f.rereaders...) {
		one := CounterResult{Name: c.name, Lost: c.lost()}
		c.mu.Lock()
		one.Delivered, one.Repeated, one.Moves = c.received, c.duplicates, c.resumes
		c.mu.Unlock()
		r.Readers = append(r.Readers, one)
		r.Lost, r.Repeated = max(r.Lost, one.Lost), max(r.Repeated, one.Repeated)
	}
	r.check()
	return r
}

// Broken returns the descriptions of the failed checks.
func (r *FailoverResult) Broken() []string {
	return (&Result{Claims: r.Claims}).Broken()
}

func (r *FailoverResult) check() {
	claim := func(held bool, format string, args ...any) {
		r.Claims = append(r.Claims, Claim{Text: fmt.Sprintf(format, args...), Held: held})
	}
	claim(r.Acknowledged > 0, "records were acknowledged")
	claim(r.Failed == 0, "every publish succeeded, with retries if needed")
	claim(r.Lost == 0, "no acknowledged record was lost")
	claim(r.Repeated == 0, "no record was delivered twice")
	for _, c := range r.Readers {
		claim(c.Lost == 0 && c.Repeated == 0 && c.Delivered >= r.Acknowledged, "the subscriber %s received every record once, in order", strings.TrimPrefix(c.Name, "subscriber "))
	}
	for _, k := range r.Kills {
		claim(time.Duration(k.NextAck) <= maxOutage, "acknowledgements resumed within %v of killing broker %s", maxOutage, k.Node)
	}
}

// WriteFailover prints r as a table.
func WriteFailover(w io.Writer, r FailoverResult, paint Paint) error {
	_, err := io.WriteString(w, failoverTable(r, paint))
	return err
}

func failoverTable(r FailoverResult, paint Paint) string {
	count := func(n uint64) string {
		if n == 0 {
			return paint.Good("0")
		}
		return paint.Bad(fmt.Sprint(n))
	}
	t := term.NewTable("records acknowledged", fmt.Sprint(r.Acknowledged))
	row := func(label, value string) { t.Row(label, term.Painted(value)) }
	for _, c := range r.Readers {
		moved := ""
		if c.Moves > 0 {
			moved = paint.Dim("  (resumed " + term.Plural(c.Moves, "time") + ")")
		}
		row("delivered, "+c.Name, fmt.Sprint(c.Delivered)+moved)
	}
	row("lost", count(r.Lost))
	row("duplicated", count(r.Repeated))
	for _, k := range r.Kills {
		row("time without acks, "+k.Node+" killed", fmt.Sprintf("%s  %s", term.Duration(time.Duration(k.NextAck)),
			paint.Dim(fmt.Sprintf("(%d in flight; new leader %s)", k.InFlight, k.Leader))))
	}
	row("longest publisher pause", term.Duration(time.Duration(r.LongestPause)))
	if broken := len(r.Broken()); broken > 0 {
		row("checks passed", paint.Bad(fmt.Sprintf("NO: %d of %d failed", broken, len(r.Claims))))
	} else {
		row("checks passed", paint.Good(fmt.Sprintf("yes, all %d", len(r.Claims))))
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%d brokers, one Quorum stream, two publishers and two subscribers.\nThe leader was killed %s.\n\n%s",
		r.Brokers, term.Plural(len(r.Kills), "time"), t)
	for _, text := range r.Broken() {
		fmt.Fprintf(&b, "%s %s\n", paint.Bad("FAILED:"), text)
	}
	return b.String()
}
