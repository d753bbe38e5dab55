package report

import (
	"fmt"
	"time"
)

// Pause is the longest time that any publisher waited for an acknowledgement, or any subscriber for a delivery.
type Pause struct {
	Longest time.Duration `json:"longest"`
	// Began is the start of the pause.
	Began time.Time `json:"began"`
	// Who identifies the waiting client: a publisher's index, a shard number or, with --crowd, a subscriber's index.
	Who int `json:"who"`
}

// Report is the state of a load client. Its counters cover only the records of this run.
type Report struct {
	Run  string `json:"run"`
	Done bool   `json:"done"`
	// Failed is the error that stopped the client. The counters remain valid up to that point.
	Failed string `json:"failed,omitempty"`
	// Refusal is the broker's error code if the client stopped on an authentication or authorization error.
	Refusal string `json:"refusal,omitempty"`

	// FirstAck is the time of the first acknowledgement.
	FirstAck time.Time `json:"first_ack"`

	Published uint64 `json:"published"`
	Acked     uint64 `json:"acked"`
	// Unknown counts publishes with an unknown outcome, and Refused those that were rejected.
	Unknown uint64 `json:"unknown"`
	Refused uint64 `json:"refused"`

	// Received counts live deliveries, and Audited the records of the second read.
	Received uint64 `json:"received"`
	Audited  uint64 `json:"audited"`
	// These counters must be zero. Lost and AuditLost count acknowledged records that are missing, Repeated counts
	// duplicates, and Disordered counts records that follow a later one of the same publisher. Misplaced counts records
	// whose offset differs between acknowledgements and deliveries.
	Lost       uint64 `json:"lost"`
	AuditLost  uint64 `json:"audit_lost"`
	Repeated   uint64 `json:"repeated"`
	Disordered uint64 `json:"disordered"`
	Misplaced  uint64 `json:"misplaced"`
	// Gaps counts the offsets that subscribers missed.
	Gaps uint64 `json:"gaps"`

	// Resumed counts the times that a subscription was interrupted and then resumed.
	Resumed      uint64 `json:"resumed"`
	PublishPause Pause  `json:"publish_pause"`
	ReadPause    Pause  `json:"read_pause"`
	// Crowd is set if the client ran with --crowd.
	Crowd *Crowd `json:"crowd,omitempty"`
	// Trouble lists the most recent recoverable problems.
	Trouble []string `json:"trouble,omitempty"`
}

// Crowd is the state of many subscribers to another load client's run. Report has the totals of their counters.
type Crowd struct {
	// Subscriptions is the number of open subscriptions.
	Subscriptions int `json:"subscriptions"`
	// Before is the number of records published before the last subscriber joined. Least is the number published up to
	// the slowest subscriber's position.
	Before uint64 `json:"before"`
	Least  uint64 `json:"least"`
}

// Wrong describes each violated guarantee, a client failure, or a run without acknowledgements. It returns nil on
// success.
func (r Report) Wrong() []string {
	var wrong []string
	for _, c := range []struct {
		what string
		n    uint64
	}{
		{"acknowledged records lost (live readers)", r.Lost},
		{"acknowledged records lost (read again)", r.AuditLost},
		{"records repeated", r.Repeated},
		{"records out of order", r.Disordered},
		{"records at another offset than acknowledged", r.Misplaced},
		{"offsets not delivered", r.Gaps},
	} {
		if c.n > 0 {
			wrong = append(wrong, fmt.Sprintf("%d %s", c.n, c.what))
		}
	}
	if r.Failed != "" {
		wrong = append(wrong, "the client failed: "+r.Failed)
	}
	if r.Acked == 0 && r.Crowd == nil {
		wrong = append(wrong, "nothing was acknowledged")
	}
	return wrong
}

// String returns a one-line summary.
func (r Report) String() string {
	return fmt.Sprintf("%d acknowledged, %d lost, %d unknown, %d refused; longest pause: publish %s, read %s; %d resumed",
		r.Acked, r.Lost+r.AuditLost, r.Unknown, r.Refused,
		r.PublishPause.Longest.Round(time.Millisecond), r.ReadPause.Longest.Round(time.Millisecond), r.Resumed)
}
