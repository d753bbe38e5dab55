package bench

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"felix.dev/felix/client"
)

// tally counts the deliveries of one subscription. Until the subscriber's goroutine ends, other goroutines may
// access only the atomic fields.
type tally struct {
	// delivered counts the records that arrived once and in order. The publisher's window polls it.
	delivered atomic.Int64
	// ended is set if the subscription ends early. Publishers then no longer wait for this subscription.
	ended atomic.Bool
	_     [48]byte // padding that prevents false sharing

	pattern *pattern
	// firstPublisher is the ID of the stream's first publisher. nextSeq is each publisher's expected sequence number.
	firstPublisher uint16
	nextSeq        []uint64
	// latency, if not nil, records the delivery latencies. shard selects which of the recorder's histograms to use.
	latency *recorder
	shard   int
	// start is the offset of the first expected record, if startKnown is set.
	start      uint64
	startKnown bool

	// These counters classify the received records that are not included in delivered.
	duplicates, reordered, corrupt, foreign int64
	// gaps counts the records that the broker or client reported as missed. skipped counts the offsets that contain no
	// event, such as those of control records.
	gaps, skipped int64
	// lagged counts the lag notices, and resumeFrom is the offset in the last one.
	lagged     int64
	resumeFrom uint64
	// lostErr is the error that ended the subscription, if it ended without a lag notice. If resumable is set, position
	// is the first undelivered offset.
	lostErr   error
	position  uint64
	resumable bool
}

func newTally(p *pattern, first uint16, publishers int) *tally {
	return &tally{pattern: p, firstPublisher: first, nextSeq: make([]uint64, publishers)}
}

// observe verifies and counts a batch. It is the hot path of every subscriber.
func (t *tally) observe(events []client.Event) {
	var now time.Duration // current time; read at most once per batch, and only if a record has a timestamp
	var fresh int64
	for i := range events {
		e := &events[i]
		t.gaps += int64(e.Gap)
		t.skipped += int64(e.Skipped)
		r, v := t.pattern.read(e.Payload)
		if v != verdictValid {
			t.countInvalid(v)
			continue
		}
		p := int(r.publisher) - int(t.firstPublisher)
		if p < 0 || p >= len(t.nextSeq) {
			t.foreign++ // the record's publisher belongs to another stream
			continue
		}
		if r.seq < t.nextSeq[p] {
			// The record is a duplicate, or arrived after a later one.
			if r.seq+1 == t.nextSeq[p] {
				t.duplicates++
			} else {
				t.reordered++
			}
			continue
		}
		t.nextSeq[p] = r.seq + 1
		fresh++
		if r.stamp.scheduledAt != 0 && t.latency != nil {
			if now == 0 {
				now = t.latency.now()
			}
			t.latency.record(t.shard, r.stamp, now)
		}
	}
	t.delivered.Add(fresh)
}

func (t *tally) countInvalid(v verdict) {
	if v == verdictForeign {
		t.foreign++
	} else {
		t.corrupt++
	}
}

// recordEnd records why the subscription ended. It returns an error unless the cause is lag or a lost connection.
func (t *tally) recordEnd(err error) error {
	defer t.ended.Store(true)
	var lagged *client.LaggedError
	var lost *client.LostError
	switch {
	case errors.As(err, &lagged):
		t.lagged++
		t.resumeFrom = lagged.ResumeFrom
		return nil
	case errors.As(err, &lost):
		t.lostErr, t.position, t.resumable = lost, lost.Position, lost.Resumable
		return nil
	}
	return fmt.Errorf("bench: subscription: %w", err)
}

// totals contains the delivery counts of one or more subscriptions.
type totals struct {
	Expected  int64 `json:"expected"`
	Delivered int64 `json:"delivered"`
	Dropped   int64 `json:"dropped"` // records reported as dropped
	Lagged    int64 `json:"lagged"`  // subscriptions that ended with a lag notice
	Lost      int64 `json:"lost"`    // subscriptions that ended without a lag notice
	// Unaccounted counts the expected records that were neither delivered nor reported as dropped.
	Unaccounted int64 `json:"unaccounted"`
	Repeated    int64 `json:"repeated"`
	Disordered  int64 `json:"disordered"`
	Damaged     int64 `json:"damaged"`
	Foreign     int64 `json:"foreign"`
}

// computeTotals compares the tally with counts, the number of records from each publisher of the stream.
func (t *tally) computeTotals(counts []uint64) totals {
	a := totals{
		Delivered:  t.delivered.Load(),
		Lagged:     t.lagged,
		Repeated:   t.duplicates,
		Disordered: t.reordered,
		Damaged:    t.corrupt,
		Foreign:    t.foreign,
	}
	for _, n := range counts {
		a.Expected += int64(n)
	}
	a.Dropped = t.gaps
	switch {
	case t.lagged > 0 && t.startKnown:
		a.Dropped += a.Expected - t.recordsBefore(t.resumeFrom)
	case t.lostErr != nil:
		a.Lost = 1
		if t.resumable && t.startKnown {
			a.Dropped += a.Expected - t.recordsBefore(t.position)
		}
	}
	a.Unaccounted = a.Expected - a.Delivered - a.Dropped
	return a
}

// recordsBefore returns the number of records that precede the given resume offset, whether delivered or reported as a
// gap. If the offset is too low, resuming would only repeat records, so the actual count is used. If it is too high,
// the result includes records that were never delivered, and the run fails.
func (t *tally) recordsBefore(end uint64) int64 {
	return max(int64(end-t.start)-t.skipped, t.delivered.Load()+t.gaps)
}

func (a *totals) add(b totals) {
	a.Expected += b.Expected
	a.Delivered += b.Delivered
	a.Dropped += b.Dropped
	a.Lagged += b.Lagged
	a.Lost += b.Lost
	a.Unaccounted += b.Unaccounted
	a.Repeated += b.Repeated
	a.Disordered += b.Disordered
	a.Damaged += b.Damaged
	a.Foreign += b.Foreign
}

// err returns an error if any record was unaccounted for, duplicated, reordered, corrupt or foreign.
func (a *totals) err() error {
	return a.errorFor(
		violation{a.Unaccounted, "are unaccounted for"},
		violation{a.Repeated, "were duplicated"},
		violation{a.Disordered, "arrived out of order"},
		violation{a.Damaged, "were corrupt"},
		violation{a.Foreign, "did not belong to this run"},
	)
}

// dropError returns an error if any record was reported as dropped.
func (a *totals) dropError() error {
	return a.errorFor(violation{a.Dropped, "were reported as dropped"})
}

type violation struct {
	n           int64
	description string
}

func (a *totals) errorFor(all ...violation) error {
	var errs []error
	for _, c := range all {
		if c.n != 0 {
			errs = append(errs, fmt.Errorf("bench: %d of %d expected records %s", c.n, a.Expected, c.description))
		}
	}
	return errors.Join(errs...)
}
