package stream

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"felix.dev/felix/broker/seglog"
)

// ErrImportOffset reports that imported records do not line up with the shard's next offset.
var ErrImportOffset = errors.New("stream: the imported records do not continue the log")

// Import is a write with predetermined offsets and times, such as a restore. It is idempotent.
type Import struct {
	// Records must be valid and contiguous. Records that the shard already has are ignored. An import bypasses the tail
	// ring, so the shard must not have served publishes yet.
	Records []seglog.Record
	// SkipTo is an offset from seglog.ResumeOffset. If the records end below it, a gap record skips to that offset.
	SkipTo uint64
	// TimeMicros is the timestamp of the gap record, in Unix microseconds.
	TimeMicros int64
}

// recordsFrom returns the records, including any gap records, to append to a shard whose next offset is next.
func (in Import) recordsFrom(next uint64) ([]seglog.Record, error) {
	records, err := seglog.RecordsFrom(slices.Clone(in.Records), next)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrImportOffset, err)
	}
	if len(records) > 0 {
		if records[0].Base != next {
			return nil, fmt.Errorf("%w: they begin at offset %d, but the log ends at %d", ErrImportOffset, records[0].Base, next)
		}
		next = records[len(records)-1].Next()
	}
	for ; next < in.SkipTo; next = records[len(records)-1].Next() { // a very large gap needs several gap records
		records = append(records, seglog.GapRecord(next, in.SkipTo, in.TimeMicros))
	}
	return records, nil
}

// ApplyImport is like Apply for an import. If the error is not nil, the caller must retry. The Result is the same on
// every replica: its Offset is the new end of the shard, and its Err is set if the import was rejected.
func (s *Shard) ApplyImport(in Import) (Result, error) {
	r, ok := s.store.(*replicaShard)
	if !ok {
		return Result{}, errNotReplica
	}
	if r.sealed {
		return Result{Err: closedError(EndDeleted)}, nil
	}
	records, rejected := in.recordsFrom(r.next)
	if len(records) == 0 {
		return Result{Offset: r.next, Err: rejected}, nil
	}
	if err := r.appendNew(slices.Clone(records)); err != nil {
		return Result{}, err
	}
	r.advancePastImport(records)
	s.mark.Store(r.next)
	s.announceJump()
	return Result{Offset: r.next}, nil
}

// Import appends records to a Durable shard, waits for them to commit, and returns the shard's new end offset.
func (s *Shard) Import(ctx context.Context, in Import) (next uint64, err error) {
	d, ok := s.store.(*durableShard)
	if !ok {
		return 0, errors.New("stream: only a Durable shard accepts a direct import")
	}
	if err := d.becomeSequencer(ctx); err != nil {
		return 0, err
	}
	done := make(chan Result, 1)
	d.appendImport(in, func(r Result) { done <- r })
	d.run() // writes the publishes that arrived meanwhile and clears queue.running
	select {
	case r := <-done:
		return r.Offset, r.Err
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
}

func (d *durableShard) appendImport(in Import, done func(Result)) {
	if err := d.shard.writeError(); err != nil {
		done(Result{Err: err})
		return
	}
	records, err := in.recordsFrom(d.next)
	if len(records) == 0 {
		done(Result{Offset: d.next, Err: err})
		return
	}
	g := newWriteGroup()
	g.end = records[len(records)-1].Next()
	g.publishes = append(g.publishes, &Publish{offset: g.end, Done: done})
	d.shard.queue.addInFlight(g)

	d.appendMu.Lock()
	if err = d.log.Append(records); err == nil {
		d.advancePastImport(records)
		d.lastTime = 0
	}
	d.appendMu.Unlock()
	if err != nil && d.shard.queue.removeInFlight(g) { // a poisoned log may have failed the write group already
		g.fail(appendError(err))
	}
}

func (a *appender) advancePastImport(records []seglog.Record) {
	for _, r := range records {
		a.producers.replay(r)
		a.next = r.Next()
		if r.Kind == seglog.KindEvents || r.Kind == seglog.KindSparse {
			a.staging.end = a.next // the ring must not report these offsets as skipped
		}
	}
}

// gaps returns the offset ranges that restores and recoveries skipped.
func (s *Shard) gaps() *seglog.Gaps {
	if s.Mark() < seglog.MinGapEnd {
		return nil
	}
	return s.store.logStats().Gaps
}

// GapCount returns the number of offset gaps in the log.
func (s *Shard) GapCount() int { return s.gaps().Len() }

// InGap reports whether an offset is inside a gap and is not its first. A reader there has read records that were lost.
func (s *Shard) InGap(offset uint64) bool {
	_, inside := s.gaps().End(offset)
	return inside
}

// Between returns the number of offsets in [from, to), excluding gaps.
func (s *Shard) Between(from, to uint64) uint64 {
	to = s.recordsEnd(to)
	return to - min(from, to) - s.gaps().Within(from, to)
}
