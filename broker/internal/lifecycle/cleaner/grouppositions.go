package cleaner

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/state/groups"
	"felix.dev/felix/broker/internal/state/kafkagroups"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/format/shardstate"
)

// lossWarningInterval limits the warnings about one shard.
const lossWarningInterval = time.Minute

// GroupFinder lists the consumer groups of a stream.
type GroupFinder interface {
	// StreamGroups returns the groups that have a position on any shard. complete is false if a shard did not respond.
	StreamGroups(ctx context.Context, e *catalog.Entry) (native, kafka []string, complete bool)
}

// groupID identifies a consumer group. The zero value stands for the unknown groups of an unavailable shard.
type groupID struct {
	name  string
	kafka bool
}

func (id groupID) String() string {
	if id.kafka {
		return admin.KafkaGroupPrefix + id.name
	}
	return id.name
}

// groupPosition is the lowest offset that a group still needs.
type groupPosition struct {
	groupID

	offset uint64
}

// describeWait returns the reason that a shard reports while it waits for p.
func (p groupPosition) describeWait() string {
	if p.groupID == (groupID{}) {
		return "waiting for an unavailable shard to list its consumer groups"
	}
	return fmt.Sprintf("waiting for consumer group %s at offset %d", p.groupID, p.offset)
}

func sortPositions(positions []groupPosition) {
	slices.SortFunc(positions, func(a, b groupPosition) int {
		return cmp.Or(cmp.Compare(a.offset, b.offset), cmp.Compare(a.name, b.name))
	})
}

// storedPositions returns the positions in a shard's state, lowest first.
func storedPositions(state *shardstate.State) (positions []groupPosition) {
	for name, offset := range groups.FirstNeeded(state) {
		positions = append(positions, groupPosition{groupID{name: name}, offset})
	}
	for name, offset := range kafkagroups.Committed(state) {
		positions = append(positions, groupPosition{groupID{name: name, kafka: true}, offset})
	}
	sortPositions(positions)
	return positions
}

// streamGroups has the groups of all shards of a stream. A shard stores a group only after its first poll or commit there,
// so the others must tell it that the group exists.
type streamGroups struct {
	ids       map[groupID]bool
	refreshAt time.Time
}

// refreshStreamGroups returns the groups of a stream, or nil if it has only one shard. While a shard is unavailable, the
// result includes the groups of the last complete search, or the unknown group if there was none.
func (c *cleaner) refreshStreamGroups(ctx context.Context, e *catalog.Entry) map[groupID]bool {
	if e.Spec.Shards == 1 {
		return nil
	}
	known := c.groups[e.Incarnation]
	if known == nil {
		known = &streamGroups{ids: map[groupID]bool{{}: true}}
		c.groups[e.Incarnation] = known
	}
	if time.Now().Before(known.refreshAt) {
		return known.ids
	}
	native, kafka, complete := c.finder.StreamGroups(ctx, e)
	if complete {
		clear(known.ids)
	}
	for _, name := range native {
		known.ids[groupID{name: name}] = true
	}
	for _, name := range kafka {
		known.ids[groupID{name: name, kafka: true}] = true
	}
	known.refreshAt = time.Now().Add(c.Interval / 2)
	return known.ids
}

// knownStreamGroups returns the last result of refreshStreamGroups for a shard's stream, which may be nil.
func (c *cleaner) knownStreamGroups(s *shard) map[groupID]bool {
	if known := c.groups[s.incarnation]; known != nil {
		return known.ids
	}
	return nil
}

// positions returns the positions of the shard's groups, lowest first. A group of the stream that has no position on the
// shard needs all of its records.
func (s *shard) positions(inStream map[groupID]bool) []groupPosition {
	if state := s.Tables(); state.Revision() != s.storedRevision {
		s.stored, s.storedRevision = storedPositions(state), state.Revision()
	}
	positions, absent := slices.Clone(s.stored), maps.Clone(inStream)
	for _, p := range positions {
		delete(absent, p.groupID)
	}
	for id := range absent {
		positions = append(positions, groupPosition{groupID: id})
	}
	for i := range positions {
		positions[i].offset = max(positions[i].offset, s.extent.oldest)
	}
	sortPositions(positions)
	return positions
}

// countLosses makes a pass count the records that it removes ahead of consumer groups. Call report after the pass.
//
// A native group counts its own loss when it reaches the removed offsets. The broker does not see a Kafka group do that, so
// each replica remembers what it has removed ahead of the group's committed offset.
func (c *cleaner) countLosses(s *shard, o *seglog.CompactOptions) (report func()) {
	positions := slices.DeleteFunc(s.positions(c.knownStreamGroups(s)), func(p groupPosition) bool {
		return p.groupID == groupID{} || p.offset >= o.Point
	})
	if len(positions) == 0 || s.Role().Standby { // a standby's groups run in its source, and are further there
		return func() {}
	}
	for _, p := range positions {
		o.Positions = append(o.Positions, p.offset)
	}
	removed := make([]uint64, len(positions))
	o.RemovedBetween = removed
	return func() {
		lost := map[string]uint64{}
		maps.Copy(lost, s.Cleaning().KafkaLosses())
		var ahead uint64
		affected := 0
		for i, p := range slices.Backward(positions) {
			if ahead += removed[i]; ahead == 0 {
				continue
			}
			affected++
			if p.kafka {
				lost[p.name] += ahead
			}
		}
		s.Cleaning().SetKafkaLosses(lost)
		if affected > 0 && s.leads && time.Since(s.warnedAt) >= lossWarningInterval {
			s.warnedAt = time.Now()
			s.Health.Log.Warn("compaction removed records ahead of a consumer group; add consumers, raise the limit, or set a minimum lag",
				slog.String("limit", cmp.Or(s.exceeded, "unknown")),
				slog.String("group", positions[0].String()), slog.Uint64("records", ahead), slog.Int("groups", affected))
		}
	}
}

// forgetDeletedGroups removes the losses of the Kafka groups that no longer exist.
func (c *cleaner) forgetDeletedGroups(s *shard) {
	lost := maps.Clone(s.Cleaning().KafkaLosses())
	if len(lost) == 0 {
		return
	}
	maps.DeleteFunc(lost, func(name string, _ uint64) bool {
		_, stored := s.Tables().Get(shardstate.TableKafkaOffsets, name)
		return !stored && !c.knownStreamGroups(s)[groupID{name: name, kafka: true}]
	})
	s.Cleaning().SetKafkaLosses(lost)
}
