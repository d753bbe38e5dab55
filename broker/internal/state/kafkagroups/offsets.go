package kafkagroups

import (
	"bytes"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/shardstate"
)

const (
	// MaxMetadataBytes limits the metadata of a committed offset. It is Apache Kafka's default.
	MaxMetadataBytes = 4096
	// Retention is how long the offsets of a group without members are stored after their last use.
	Retention = 7 * day
	// SweepInterval is how often the coordinator expires offsets.
	SweepInterval = time.Hour
	// touchInterval is the age at which an offset that is in use but unchanged is written again.
	touchInterval = 6 * time.Hour

	day = 24 * time.Hour
)

// extraDays returns how far a commit's retention time exceeds Retention, rounded up.
func extraDays(m *wire.KafkaOffsetCommit) uint16 {
	if m.RetentionMS <= Retention.Milliseconds() {
		return 0
	}
	return uint16(min((m.RetentionMS-Retention.Milliseconds()-1)/day.Milliseconds()+1, math.MaxUint16))
}

// Commit stores a group's offset. It writes nothing if the same generation has already committed the same values.
func Commit(ctx context.Context, shard *stream.Shard, m *wire.KafkaOffsetCommit) error {
	if unchanged(recentState(shard), m, shard.Now()) {
		view, err := shard.ReadState(ctx) // the local state can be stale
		if err != nil || unchanged(view, m, shard.Now()) {
			return err
		}
	}
	c := command{op: opCommit, operand: m.Offset, fence: m.Fence, metadata: m.Metadata, groups: []string{m.Group}, extraDays: extraDays(m)}
	if m.Simple {
		c.op = opSimple
	}
	_, err := shard.Execute(ctx, c.encode())
	return err
}

// Inherit commits a shard's oldest offset for the given groups, unless the shard has an offset of any group. The caller must
// exclude other commits meanwhile. If simple is set, the offsets do not imply that their groups had members.
func Inherit(ctx context.Context, shard *stream.Shard, groups []string, simple bool) error {
	if len(groups) == 0 {
		return nil
	}
	view, err := shard.ReadState(ctx)
	if err != nil || view.Len(table) > 0 {
		return err
	}
	c := command{op: opCommit, operand: int64(shard.Oldest()), groups: groups[:min(len(groups), MaxGroupsPerShard)]}
	if simple {
		c.op = opSimple
	}
	_, err = shard.Execute(ctx, c.encode())
	return err
}

func unchanged(view shardstate.View, m *wire.KafkaOffsetCommit, now time.Time) bool {
	entry, exists := view.Get(table, m.Group)
	old := decodeStored(entry.Value)
	return exists && !view.Role().Standby && int64(entry.Version) == m.Offset && old.fence == m.Fence && bytes.Equal(old.metadata, m.Metadata) &&
		(m.Simple || !old.simple) && old.extraDays == extraDays(m) && now.UnixMicro()-old.used < touchInterval.Microseconds()
}

// recentState returns a shard's state without I/O. It is empty if this broker does not serve the shard.
func recentState(shard *stream.Shard) shardstate.View {
	view, _ := shard.LocalState()
	return view
}

// readState returns a shard's current state. It is empty if the shard is in a database whose schema stores no state.
func readState(ctx context.Context, shard *stream.Shard) (shardstate.View, error) {
	view, err := shard.ReadState(ctx)
	if e, ok := errors.AsType[*stream.Error](err); ok && e.Code == wire.CodeFeatureNotEnabled {
		return shardstate.View{}, nil
	}
	return view, err
}

// HasOffset reports whether a shard's state has an offset of a group, or of any if group is empty.
func HasOffset(state *shardstate.State, group string) bool {
	if group == "" {
		return state.Len(table) > 0
	}
	_, ok := state.Get(table, group)
	return ok
}

// Fetch returns a group's offset, or an empty list if the group has committed none.
func Fetch(ctx context.Context, shard *stream.Shard, group string) (offsets []wire.KafkaOffset, err error) {
	view, err := readState(ctx, shard)
	if entry, ok := view.Get(table, group); ok {
		s := decodeStored(entry.Value)
		offsets = append(offsets, wire.KafkaOffset{Group: group, Offset: int64(entry.Version), Metadata: s.metadata, Simple: s.simple})
	}
	return offsets, err
}

// Delete deletes a group's offset, if there is one.
func Delete(ctx context.Context, shard *stream.Shard, group string) error {
	offsets, err := Fetch(ctx, shard, group)
	if len(offsets) > 0 { // a shard without offsets may not support the command yet
		_, err = shard.Execute(ctx, (&command{op: opDelete, groups: []string{group}}).encode())
	}
	return err
}

// Sweep expires offsets if m asks for that, except on a standby. It returns the offsets of all groups without their metadata.
func Sweep(ctx context.Context, shard *stream.Shard, m *wire.KafkaOffsetSweep) (offsets []wire.KafkaOffset, err error) {
	view, err := readState(ctx, shard)
	if err == nil && m.Expire && !view.Role().Standby {
		// An offset can be up to touchInterval and one sweep older than the group's last use.
		cutoff := shard.Cutoff(Retention + touchInterval + SweepInterval)
		for _, c := range planSweep(view.State, m.Active, shard.Now(), cutoff) {
			if _, err := shard.Execute(ctx, c.encode()); err != nil {
				return nil, err
			}
		}
		view, err = readState(ctx, shard)
	}
	for name, entry := range view.From(table, "") {
		offsets = append(offsets, wire.KafkaOffset{Group: name, Offset: int64(entry.Version), Simple: decodeStored(entry.Value).simple})
	}
	return offsets, err
}

// planSweep returns the commands that mark the offsets of active and restored groups as used, and delete the other
// offsets that were last used before cutoff.
func planSweep(state *shardstate.State, active []string, now, cutoff time.Time) []command {
	active = slices.Sorted(slices.Values(active))
	touch := command{op: opTouch}
	expire := command{op: opExpire, operand: cutoff.UnixMicro()}
	for name, entry := range state.From(table, "") {
		_, isActive := slices.BinarySearch(active, name)
		switch s := decodeStored(entry.Value); {
		case s.used == 0, isActive && now.UnixMicro()-s.used >= touchInterval.Microseconds():
			touch.groups = append(touch.groups, name)
		case s.expired(expire.operand):
			expire.groups = append(expire.groups, name)
		}
	}
	return slices.DeleteFunc([]command{touch, expire}, func(c command) bool { return len(c.groups) == 0 })
}

// Position returns a group's entry for another cluster, whose log has the given end. It clears the fence and the time
// of last use, which have no meaning there.
func Position(e shardstate.Entry, end uint64) shardstate.Entry {
	s := decodeStored(e.Value)
	s.fence, s.used = wire.KafkaFence{}, 0
	if int64(e.Version) > 0 { // clients can commit negative offsets
		e.Version = min(e.Version, end)
	}
	return shardstate.Entry{Value: s.encode(), Version: e.Version}
}

// Committed returns the offsets in a shard's state by group. It omits negative offsets, which mean that there is no position.
func Committed(state *shardstate.State) map[string]uint64 {
	offsets := make(map[string]uint64, state.Len(table))
	for name, entry := range state.From(table, "") {
		if int64(entry.Version) >= 0 {
			offsets[name] = entry.Version
		}
	}
	return offsets
}

// Progress is a group's position on one shard.
type Progress struct{ Committed, Tail, Lag uint64 }

// ListProgress returns the progress of a shard's groups by name, without I/O. It returns nothing on a follower.
func ListProgress(shard *stream.Shard) map[string]Progress {
	view := recentState(shard)
	if view.Len(table) == 0 {
		return nil
	}
	all := make(map[string]Progress, view.Len(table))
	for name, offset := range Committed(view.State) {
		all[name] = progressAt(shard, view, offset)
	}
	return all
}

// InitialProgress returns the progress of a group that has no offset on a shard.
func InitialProgress(shard *stream.Shard) Progress {
	return progressAt(shard, recentState(shard), shard.Oldest())
}

// progressAt does not count the control records that end with the newest trim. The state does not list others.
func progressAt(shard *stream.Shard, view shardstate.View, committed uint64) Progress {
	tail := view.RewindControl(max(view.Next, shard.Mark()))
	from := min(max(committed, shard.Oldest()), tail)
	run, _ := view.Get(shardstate.TableShard, shardstate.KeyControlRun)
	before, after := min(max(view.RewindControl(run.Version), from), tail), min(max(run.Version, from), tail)
	return Progress{Committed: committed, Tail: tail, Lag: countRecords(shard, from, before) + countRecords(shard, after, tail)}
}

// countRecords is like shard.Between, but excludes the generation-start records that the replica knows.
func countRecords(shard *stream.Shard, from, to uint64) (records uint64) {
	for _, start := range shard.GenerationStarts() {
		if from <= start && start < to {
			records, from = records+shard.Between(from, start), start+1
		}
	}
	return records + shard.Between(from, to)
}
