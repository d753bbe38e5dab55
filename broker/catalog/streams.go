package catalog

import (
	"cmp"
	"iter"
	"reflect"
	"slices"
	"strconv"
)

// streamIndex stores the streams, with secondary indexes that avoid full scans.
type streamIndex struct {
	byName        tree[*Entry] // all streams, by Name.key
	byIncarnation tree[*Entry]
	unsettled     tree[*Entry] // streams that are being deleted or moved, by Name.key
	ownedCounts   tree[int]    // number of unreplicated shards, by the owner's node id
	groupCounts   tree[int]    // number of Quorum shards, by groupKey
}

// set stores e under name n, or removes that name's stream if e is nil.
func (x *streamIndex) set(n Name, e *Entry) {
	key := n.key()
	if old := x.byName.get(key); old != nil {
		x.byIncarnation = x.byIncarnation.with(old.Incarnation, nil)
		x.unsettled = x.unsettled.with(key, nil)
		x.addShardCounts(old, -1)
	}
	x.byName = x.byName.with(key, e)
	if e == nil {
		return
	}
	x.byIncarnation = x.byIncarnation.with(e.Incarnation, e)
	if e.Deleting || slices.ContainsFunc(e.Places, func(p ShardPlace) bool { return p.Moving != "" }) {
		x.unsettled = x.unsettled.with(key, e)
	}
	x.addShardCounts(e, 1)
}

func (x *streamIndex) addShardCounts(e *Entry, delta int) {
	for _, p := range e.Places {
		if p.Owner != "" {
			x.ownedCounts = x.ownedCounts.with(p.Owner, x.ownedCounts.get(p.Owner)+delta)
		}
		if e.Spec.Durability == Quorum {
			key := groupKey(p.Group)
			x.groupCounts = x.groupCounts.with(key, x.groupCounts.get(key)+delta)
		}
	}
}

func groupKey(id uint32) string { return strconv.FormatUint(uint64(id), 10) }

// Lookup returns the stream named n, or nil if there is none. The entry is shared and must not be modified.
func (s *State) Lookup(n Name) *Entry { return s.streams.byName.get(n.key()) }

// ByIncarnation returns the stream with an incarnation, or nil. The entry is shared and must not be modified.
func (s *State) ByIncarnation(incarnation string) *Entry {
	return s.streams.byIncarnation.get(incarnation)
}

// All yields every stream in name order. The entries are shared and must not be modified.
func (s *State) All() iter.Seq[*Entry] { return s.streams.byName.values() }

// Unsettled yields, in name order, the streams that are being deleted or have a shard that is
// being moved. It does not visit other streams.
func (s *State) Unsettled() iter.Seq[*Entry] { return s.streams.unsettled.values() }

// ShardsOwnedBy returns the number of unreplicated shards that a node owns.
func (s *State) ShardsOwnedBy(node string) int { return s.streams.ownedCounts.get(node) }

// ShardsInGroup returns the number of Quorum shards that are assigned to a Raft group.
func (s *State) ShardsInGroup(id uint32) int { return s.streams.groupCounts.get(groupKey(id)) }

// OwnedShards returns the number of unreplicated shards, including those of removed brokers.
func (s *State) OwnedShards() int {
	total := 0
	for n := range s.streams.ownedCounts.values() {
		total += n
	}
	return total
}

// StreamChange is the difference between two states for one name. If the stream was deleted and
// recreated in between, Old and New have different incarnations.
type StreamChange struct {
	Name Name
	Old  *Entry // nil if the stream was created
	New  *Entry // nil if the stream was deleted
}

// Changes yields, in name order, the streams that differ between an earlier state and s. If the earlier state is nil,
// every stream is yielded as created.
//
// If s was derived from the earlier state by commands, the cost is O(log n) for each changed stream. Otherwise, as
// after installing a snapshot, every stream is compared.
func (s *State) Changes(since *State) iter.Seq[StreamChange] {
	if since == nil {
		since = New()
	}
	return func(yield func(StreamChange) bool) {
		for old, next := range s.streams.byName.diff(since.streams.byName) {
			if !reflect.DeepEqual(old, next) && !yield(StreamChange{Name: cmp.Or(next, old).Spec.Name, Old: old, New: next}) {
				return
			}
		}
	}
}
