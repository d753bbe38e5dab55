package cleaner

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/compaction"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/format/shardstate"
)

const (
	// minDirtyBytes is compaction.Policy.MinBytes, unless segments are smaller.
	minDirtyBytes = 1 << 20
	// quietIntervals is the time without writes after which compaction.Policy.Quiet is set.
	quietIntervals = 6
)

// measurement is the dirty part of a log. It is valid until the extent changes or the cutoff leaves the given range.
type measurement struct {
	compaction.Dirty

	extent             extent
	cutoff, lastCutoff int64
}

// decide commits new compaction offsets if this broker leads the shard and they are due.
func (c *cleaner) decide(ctx context.Context, s *shard, settings catalog.Compaction) error {
	if !s.Leads() {
		return nil
	}
	s.restsUntil = 0
	state := s.Tables()
	current := state.Compaction()
	policy, err := c.prepare(ctx, s, settings, state)
	if _, trimmed := errors.AsType[*stream.CursorError](err); trimmed {
		return nil
	}
	if err != nil {
		return err
	}
	// Held records can replace or delete compacted ones, so the size limit must remove nothing until they are compacted too.
	decidedLimit := policy.LimitBytes
	if policy.Hold.Restricts(s.measured.Dirty) {
		decidedLimit = 0
		s.limit.suspend()
	}
	before, tombstones, changed := compaction.Decide(current, s.measured.Dirty, policy)
	cleaned := policy.CapAtChecked(s.extent.marks.Cleaned)
	if role := state.Role(); role.Standby { // remove only what the source has removed
		ctx = stream.OnStandby(ctx, role.Epoch)
		before, tombstones, cleaned = current.Before, min(tombstones, state.Followed().Purged), s.extent.marks.Cleaned
		changed = tombstones > current.TombstonesBefore || current.AgingBefore() < before
	}
	if !changed {
		s.limit.decided = decidedLimit
		if !c.isFull(s) {
			s.restsUntil = nextDecision(current, &s.measured, policy, settings)
		}
		return nil
	}
	if confirmed, err := c.confirmSettings(ctx, s); err != nil || confirmed != settings || policy.Checked == nil && c.awaitsCheck(s) {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, backend.OperationTimeout)
	defer cancel()
	_, err = s.Execute(ctx, shardstate.CompactCommand(before, tombstones, cleaned))
	if err != nil && !errors.Is(err, stream.ErrNotLeader) && s.Role() == state.Role() {
		return fmt.Errorf("commit the compaction offsets: %w", err)
	}
	if err == nil {
		s.limit.decided = decidedLimit
	}
	s.observe()
	return nil
}

// prepare updates s.measured and returns the policy for a decision. It consults the consumer groups only if the decision
// would otherwise remove records.
func (c *cleaner) prepare(ctx context.Context, s *shard, settings catalog.Compaction, state *shardstate.State) (compaction.Policy, error) {
	if err := s.measure(ctx, settings.MinLag); err != nil {
		return compaction.Policy{}, fmt.Errorf("measure the uncompacted records: %w", err)
	}
	policy, current := c.policy(s, settings), state.Compaction()
	if !policy.Removes(current, s.measured.Dirty) || state.Role().Standby { // a standby's source has waited for the groups
		return policy, nil
	}
	hold, slowest, err := c.holdForGroups(ctx, s, policy.ExpiredMicros)
	policy.Hold = hold
	if hold != nil && !policy.Removes(current, s.measured.Dirty) {
		s.waitsFor = slowest.describeWait()
	}
	return policy, err
}

// awaitsCheck reports whether the shard's tombstones may delete values in other shards.
func (c *cleaner) awaitsCheck(s *shard) bool {
	return s.kept.Checked > 0 || c.checksTombstones(c.Streams.Stored(s.name))
}

func (c *cleaner) policy(s *shard, settings catalog.Compaction) compaction.Policy {
	p := compaction.Policy{
		MinBytes:      min(minDirtyBytes, c.segmentBytes()),
		Quiet:         time.Since(s.changedAt) >= quietIntervals*c.Interval,
		ExpiredMicros: s.Cutoff(settings.TombstoneLifetime).UnixMicro(),
	}
	if c.awaitsCheck(s) {
		p.Checked = new(s.kept.Checked)
	}
	r := c.retention(s)
	p.LimitBytes, p.NewLimit = r.MaxBytes, r.MaxBytes != s.limit.decided
	if settings.MaxLag > 0 { // needs no guarded clock, because an early pass still respects the minimum lag
		p.OverdueMicros = s.Now().Add(-settings.MaxLag).UnixMicro()
	}
	if c.isFull(s) { // tombstones can keep a full shard from becoming quiet
		p.OverdueMicros = max(p.OverdueMicros, s.Now().Add(-settings.MinLag).Add(-quietIntervals*c.Interval).UnixMicro())
	}
	return p
}

// isFull reports whether the shard's size limit rejects new records.
func (c *cleaner) isFull(s *shard) bool {
	r := c.retention(s)
	return r.KeepAll && s.Segments.Stats().Bytes > r.MaxBytes
}

// measure updates s.measured. It reads nothing unless the log has changed or a record has passed the minimum lag.
func (s *shard) measure(ctx context.Context, minLag time.Duration) (err error) {
	m := measurement{extent: s.extent, cutoff: math.MaxInt64}
	if minLag > 0 {
		m.cutoff = s.Cutoff(minLag).UnixMicro()
	}
	if old := &s.measured; old.extent == m.extent && old.cutoff <= m.cutoff && m.cutoff <= old.lastCutoff {
		return nil
	}
	if m.Dirty, m.lastCutoff, err = s.dirtyBefore(ctx, m.cutoff); err == nil {
		s.measured = m
	}
	return err
}

// dirtyBefore describes the uncompacted records that were appended before cutoff. It also returns the last cutoff that
// has the same result.
func (s *shard) dirtyBefore(ctx context.Context, cutoff int64) (d compaction.Dirty, lastCutoff int64, _ error) {
	b, err := s.Bounds(ctx)
	from := max(b.Oldest, s.status.Before)
	if end, inside := s.Segments.Stats().Gaps.End(from); inside { // a standby was promoted before it reached its source's offset
		from = end
	}
	if d.EventsEnd = b.End; err != nil || from >= b.End {
		return d, math.MaxInt64, err
	}
	if d.FirstMicros, err = s.timeAt(ctx, from); err != nil || d.FirstMicros == math.MaxInt64 {
		return d, d.FirstMicros, err
	}
	if d.FirstMicros >= cutoff {
		d.YoungBytes = s.Segments.BytesAfter(from)
		return d, d.FirstMicros, nil
	}
	d.End, d.Bytes = b.End, s.Segments.BytesAfter(from)
	d.CleanBytes = s.Segments.BytesAfter(b.Oldest) - d.Bytes
	if cutoff == math.MaxInt64 {
		return d, cutoff, nil
	}
	young, found, err := s.OffsetForTime(ctx, cutoff)
	if err != nil || !found || young >= d.End {
		return d, math.MaxInt64, err
	}
	d.YoungBytes = s.Segments.BytesAfter(young)
	d.End, d.Bytes = young, d.Bytes-d.YoungBytes
	lastCutoff, err = s.timeAt(ctx, young)
	return d, lastCutoff, err
}

// timeAt returns the append time of the first event from offset on, or math.MaxInt64 if there is none.
func (s *shard) timeAt(ctx context.Context, offset uint64) (int64, error) {
	first, err := s.firstEvent(ctx, offset)
	if first == nil {
		return math.MaxInt64, err
	}
	return first.TimeMicros, nil
}
