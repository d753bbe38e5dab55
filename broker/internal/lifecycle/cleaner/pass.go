package cleaner

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/seglog"
)

const (
	// The key map uses at most 1/mapDivisor of the memory budget, and at most mapBytesPerOffset for each dirty offset.
	minMapBytes, maxMapBytes = 64 << 10, 128 << 20
	mapDivisor               = 8
	mapBytesPerOffset        = 64
	// bufferBytes estimates the memory of a pass besides its key map.
	bufferBytes = 1 << 20
)

func (c *cleaner) segmentBytes() int64 {
	return seglog.Config{SegmentBytes: c.SegmentBytes}.WithDefaults().SegmentBytes
}

// mapBytes returns the size of the key map for a number of dirty offsets. A smaller map only needs more passes.
func mapBytes(budget *memory.Budget, offsets uint64) int64 {
	free := budget.LimitFor(memory.Replication) - budget.Used(memory.Replication)
	needed := int64(min(offsets, maxMapBytes/mapBytesPerOffset)) * mapBytesPerOffset
	return max(min(needed, budget.Limit()/mapDivisor, free/2), minMapBytes)
}

// clean runs one pass over the shard's log.
func (c *cleaner) clean(ctx context.Context, s *shard) error {
	settings, err := c.confirmSettings(ctx, s)
	if err != nil {
		return err
	}
	logBytes := s.Segments.Stats().Bytes
	if need := min(logBytes, c.segmentBytes()); !c.Reserve.Fits(need) {
		return fmt.Errorf("a pass needs %d free bytes: %w", need, datadir.ErrFull)
	}
	o := seglog.CompactOptions{
		Point: max(s.status.Before, s.extent.marks.Point), Tombstones: s.tombstonesBefore(), MaxPasses: 1, FS: c.Reserve.Outside(),
	}
	if !settings.Enabled { // see mustCatchUp
		o.Point, o.Tombstones = max(s.status.TombstonesBefore, s.extent.marks.Point), 0
	}
	kept, decided := s.kept, s.status.TombstonesBefore
	if c.awaitsCheck(s) { // the marks of a copied log can be ahead of this replica's state
		o.Keep = func(offset uint64) bool { return offset >= decided || kept.Contains(offset) }
	}
	o.Resweep = s.sweptReleases != kept.Releases
	o.MapBytes = cmp.Or(c.MapBytes, mapBytes(c.Memory, o.Point-min(s.extent.marks.Cleaned, o.Point)))
	reserved := o.MapBytes + min(logBytes, bufferBytes)
	if err := c.Memory.Reserve(memory.Replication, reserved); err != nil {
		return err
	}
	defer c.Memory.Release(memory.Replication, reserved)

	reportLosses := c.countLosses(s, &o)
	defer reportLosses()
	s.Cleaning().SetStatus(s.status)
	err = s.Clean(ctx, s.Segments, o.Point, func(ctx context.Context) error {
		o.Throttle = c.throttle(s)
		o.Charge = func(n int64) { c.Memory.Charge(memory.Replication, n) } // a rejection would stall every pass at that record
		done, err := s.Segments.Compact(ctx, o)
		s.status.RemovedBytes += max(done.FreedBytes, 0)
		return err
	})
	if err == nil {
		s.sweptReleases = kept.Releases
		s.status.Passes++
		s.status.LastPass = s.Now()
	} else if _, corrupt := errors.AsType[*seglog.CorruptionError](err); corrupt {
		s.Health.ReadFailed(err)
	}
	return err
}

// throttle returns a callback that slows a pass down, and ends it if it must not continue. The pass also calls it before
// it replaces a segment.
func (c *cleaner) throttle(s *shard) func(context.Context, int) error {
	p := newPacer(c.traffic.Sum)
	return func(ctx context.Context, bytes int) error {
		s.Cleaning().NoteProgress()
		if err := p.wait(ctx, bytes); err != nil {
			return err
		}
		p.yield(func() { c.visitUrgent(ctx, s) })
		if c.Reserve.Full() {
			return datadir.ErrFull
		}
		_, err := c.settings(s)
		return err
	}
}
