package cleaner

import (
	"context"
	"fmt"
	"math"
	"sort"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/compaction"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/stream"
)

// heldRange locates the records that a group's wait covers. It is valid until its basis changes or the first of those
// records exceeds the age limit, so that the cleaner need not read the log of an idle shard.
type heldRange struct {
	basis heldBasis

	byBytes     uint64 // the group's position, or the later offset from which the log fits the byte limit
	first       uint64 // the first held offset, or the committed mark
	firstMicros int64
	bytes       int64
}

type heldBasis struct {
	extent           extent
	position, before uint64
	maxBytes         int64
}

// groupWait returns the limits of a shard's wait for its consumer groups.
func (c *Config) groupWait(e *catalog.Entry, cleanBytes int64) compaction.GroupWait {
	return c.GroupWait.ForShard(e.Spec.Compaction.MaxLag, backend.ShardRetention(&e.Spec).MaxBytes, cleanBytes)
}

// holdForGroups returns what the next decision must leave to consumer groups, and the slowest of them. The hold is nil if
// the stream has no group. expiredMicros is compaction.Policy.ExpiredMicros.
func (c *cleaner) holdForGroups(ctx context.Context, s *shard, expiredMicros int64) (*compaction.Hold, groupPosition, error) {
	e := c.Streams.Stored(s.name)
	if e == nil {
		return nil, groupPosition{}, pauseDisabled
	}
	positions := s.positions(c.refreshStreamGroups(ctx, e))
	if len(positions) == 0 {
		return nil, groupPosition{}, nil
	}
	slowest := positions[0]
	wait := c.groupWait(e, s.cleanBytes())
	ageLimit, byteLimit := "streams.compaction_wait", "streams.compaction_wait_bytes"
	if wait.Age < c.GroupWait.Age {
		ageLimit = "the stream's maximum lag"
	}
	if wait.Bytes < c.GroupWait.Bytes {
		byteLimit = "the stream's size limit"
	}
	if half := s.status.DirtyBytes / 2; half < wait.Bytes && c.crowdsDisk(s) {
		wait.Bytes, byteLimit = half, "the broker's free disk space"
	}
	basis := heldBasis{s.extent, slowest.offset, s.status.Before, wait.Bytes}
	if err := s.locateHeld(ctx, basis, s.Cutoff(wait.Age).UnixMicro()); err != nil {
		return nil, slowest, fmt.Errorf("find the records that consumer groups need: %w", err)
	}
	s.exceeded = ageLimit
	if s.held.byBytes > slowest.offset {
		s.exceeded = byteLimit
	}
	overdue := s.Tables().Compaction().DueBefore(expiredMicros - wait.Age.Microseconds())
	return &compaction.Hold{End: s.held.first, Bytes: s.held.bytes, TombstonesEnd: max(s.held.byBytes, overdue)}, slowest, nil
}

// releasableBytes returns the size of the uncompacted records that are not known to be within the minimum lag.
func (s *shard) releasableBytes() int64 { return max(s.status.DirtyBytes-s.measured.YoungBytes, 0) }

// crowdsDisk reports whether the uncompacted records of all shards exceed the free space that a pass leaves, and those of s
// exceed an equal share of it. A small shard would lose records without freeing much.
func (c *cleaner) crowdsDisk(s *shard) bool {
	pass := min(s.Segments.Stats().Bytes, c.segmentBytes())
	return !c.Reserve.Fits(pass + min(c.dirtyBytes, s.releasableBytes()*int64(len(c.shards))))
}

// cleanBytes returns the size of the compacted records of a shard whose passes have finished.
func (s *shard) cleanBytes() int64 {
	if s.measured.End > 0 {
		return s.measured.CleanBytes
	}
	return s.Segments.Stats().Bytes - s.status.DirtyBytes
}

// locateHeld updates s.held. Records that were appended before cutoff are not held.
func (s *shard) locateHeld(ctx context.Context, basis heldBasis, cutoff int64) error {
	if s.held.basis == basis && cutoff <= s.held.firstMicros {
		return nil
	}
	held := heldRange{basis: basis, byBytes: basis.position, first: basis.extent.mark, firstMicros: math.MaxInt64}
	if basis.position < held.first && s.Segments.BytesAfter(basis.position) > basis.maxBytes {
		held.byBytes += uint64(sort.Search(int(held.first-basis.position), func(i int) bool {
			return s.Segments.BytesAfter(basis.position+uint64(i)) <= basis.maxBytes
		}))
	}
	from := max(held.byBytes, basis.before)
	first, err := s.firstEvent(ctx, from)
	overdue := first != nil && first.TimeMicros < cutoff
	if overdue {
		first, err = s.firstEventSince(ctx, first.Offset, cutoff)
	}
	if err != nil {
		return err
	}
	if first != nil {
		held.first, held.firstMicros = first.Offset, first.TimeMicros
		if !overdue && !s.InGap(from) { // the group would count a control record below the decision as lost
			held.first = from
		}
		held.bytes = s.Segments.RecordBytesAfter(held.first)
	}
	s.held = held
	return nil
}

// firstEvent returns the first event from offset on, or nil if there is none.
func (s *shard) firstEvent(ctx context.Context, offset uint64) (first *stream.Record, err error) {
	if end, inside := s.Segments.Stats().Gaps.End(offset); inside {
		offset = end
	}
	if offset >= s.Mark() {
		return first, nil
	}
	records, _, err := s.Read(ctx, stream.ReadOptions{From: offset, MaxRecords: 1, MaxBytes: 1})
	if len(records) > 0 {
		first = &records[0]
	}
	return first, err
}

// firstEventSince is like firstEvent, but skips the events that were appended before the Unix microseconds.
func (s *shard) firstEventSince(ctx context.Context, offset uint64, micros int64) (*stream.Record, error) {
	young, found, err := s.OffsetForTime(ctx, micros)
	if err != nil || !found {
		return nil, err
	}
	return s.firstEvent(ctx, max(offset, young))
}

// releaseDelay returns how much longer than their lifetime a shard's kept tombstones below end stay, because a consumer
// group has not read them.
func (c *Config) releaseDelay(e *catalog.Entry, s *backend.Shard, end uint64) time.Duration {
	positions := storedPositions(s.Tables())
	if len(positions) == 0 || positions[0].offset >= end {
		return 0
	}
	wait := c.groupWait(e, s.Segments.Stats().Bytes-s.Segments.BytesAfter(s.Tables().Compaction().Before))
	if s.Segments.BytesAfter(max(positions[0].offset, s.Oldest())) > wait.Bytes {
		return 0
	}
	return wait.Age
}
