package demo

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"felix.dev/felix/broker/catalog"
)

// Millis is a duration that is encoded in JSON as a number of milliseconds.
type Millis time.Duration

// MarshalJSON encodes the duration as milliseconds with three decimal places.
func (m Millis) MarshalJSON() ([]byte, error) {
	return strconv.AppendFloat(nil, float64(m)/float64(time.Millisecond), 'f', 3, 64), nil
}

// Result is the result of SlowConsumer for one overflow policy.
type Result struct {
	Policy    string          `json:"policy"`
	Publisher PublisherResult `json:"publisher"`
	Readers   []ReaderResult  `json:"readers"` // the stalled subscriber is last
	Seen      Seen            `json:"seen"`
	Claims    []Claim         `json:"claims"`
}

// PublisherResult contains the publisher's counts and timings.
type PublisherResult struct {
	Records     uint64   `json:"records"`
	Bytes       uint64   `json:"bytes"`
	Took        Millis   `json:"took_ms"`
	LongestWait Millis   `json:"longest_wait_ms"` // longest wait for the acknowledgement of one batch
	Refused     uint64   `json:"refused"`         // batches that were rejected and retried
	Reasons     []string `json:"reasons,omitempty"`
}

// ReaderResult contains the counts of one subscriber.
type ReaderResult struct {
	Name     string `json:"name"`
	Received uint64 `json:"received"` // distinct records
	Expected uint64 `json:"expected"`
	Gaps     uint64 `json:"gaps"`    // number of offsets that the subscriber missed
	Repeats  uint64 `json:"repeats"` // number of offsets or records received more than once
	Lagged   []Lag  `json:"lagged,omitempty"`
	// Keys is the number of keys if the subscriber read only their latest records. CurrentKeys of them ended with
	// their last published value.
	Keys        int `json:"keys,omitempty"`
	CurrentKeys int `json:"current_keys,omitempty"`
}

// Lag describes the disconnection of a slow subscriber.
type Lag struct {
	ResumeFrom   uint64 `json:"resume_from"`   // offset in the broker's lag notice
	FirstMissing uint64 `json:"first_missing"` // first offset that the subscriber had not received
	ReadBefore   uint64 `json:"read_before"`
}

// Seen is the broker's view of the slowest subscriber during the stall.
type Seen struct {
	State      string `json:"state"`
	LagRecords uint64 `json:"lag_records"`
}

// Claim is a guarantee that a demo checks, and the result of the check.
type Claim struct {
	Text string `json:"text"`
	Held bool   `json:"held"`
}

func (r *ReaderResult) complete() bool {
	return (r.Received == r.Expected || r.Keys > 0) && r.CurrentKeys == r.Keys && r.Gaps == 0 && r.Repeats == 0
}

// Broken returns the descriptions of the failed checks.
func (r *Result) Broken() []string {
	var broken []string
	for _, c := range r.Claims {
		if !c.Held {
			broken = append(broken, c.Text)
		}
	}
	return broken
}

// check evaluates the guarantees of the overflow policy and appends the outcomes to r.Claims.
func (r *Result) check() {
	claim := func(held bool, format string, args ...any) {
		r.Claims = append(r.Claims, Claim{Text: fmt.Sprintf(format, args...), Held: held})
	}
	healthy, stalled := r.Readers[:len(r.Readers)-1], r.Readers[len(r.Readers)-1]
	for _, h := range healthy {
		claim(h.complete() && len(h.Lagged) == 0, "%s received every record once, in order, and was never disconnected", h.Name)
	}
	if r.Policy == latestPerKey {
		claim(stalled.complete(), "the stalled subscriber received its records in order, and ended with every key's current value")
		claim(stalled.Received < stalled.Expected, "the stalled subscriber skipped values that had been replaced")
		claim(len(stalled.Lagged) == 0, "the stalled subscriber was never disconnected")
		claim(r.Publisher.Refused == 0, "no publish was rejected")
		return
	}
	claim(stalled.complete(), "the stalled subscriber eventually received every record once, in order")

	switch catalog.OnFull(r.Policy) {
	case catalog.CatchUp:
		claim(len(stalled.Lagged) == 0, "the stalled subscriber was never disconnected")
		claim(r.Publisher.Refused == 0, "no publish was rejected")
	case catalog.Block:
		claim(time.Duration(r.Publisher.LongestWait) >= publishWait*9/10, "the stalled subscriber blocked the publisher")
		claim(r.Publisher.Refused > 0 && slices.Equal(r.Publisher.Reasons, []string{"subscriber_blocking"}), "publishes were rejected with reason subscriber_blocking")
		claim(time.Duration(r.Publisher.Took) >= blockTimeout*9/10, "the publisher was blocked until the block timeout expired")
		r.checkResumeOffset(claim, stalled)
	case catalog.DropNew:
		claim(r.Publisher.Refused == 0, "no publish was rejected")
		r.checkResumeOffset(claim, stalled)
	}
}

func (r *Result) checkResumeOffset(claim func(bool, string, ...any), stalled ReaderResult) {
	ended := len(stalled.Lagged) == 1
	claim(ended, "the stalled subscriber was disconnected for lag exactly once")
	claim(ended && stalled.Lagged[0].ResumeFrom == stalled.Lagged[0].FirstMissing && stalled.Lagged[0].ReadBefore < stalled.Expected,
		"the resume offset was the first undelivered offset")
}
