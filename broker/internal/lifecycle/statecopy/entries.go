package statecopy

import (
	"iter"
	"math"

	"felix.dev/felix/broker/internal/state/groups"
	"felix.dev/felix/broker/internal/state/kafkagroups"
	"felix.dev/felix/internal/format/shardstate"
)

// settled is the version of shardstate.KeyComplete after Settle. The gap of a forced promotion then moves the log's end.
const settled = math.MaxUint64

func isSettled(s *shardstate.State) bool {
	e, _ := s.Get(shardstate.TableShard, shardstate.KeyComplete)
	return e.Version == settled
}

// isComplete reports whether all of a standby's entries are consistent with each other and with its log.
func isComplete(view shardstate.View) bool {
	e, ok := view.Get(shardstate.TableShard, shardstate.KeyComplete)
	return ok && (e.Version == view.Next || e.Version == settled)
}

// isShardOwn reports whether an entry describes the shard's log or role. A copy neither reads nor replaces it.
func isShardOwn(c shardstate.Change) bool {
	return c.Table == shardstate.TableShard && c.Key != shardstate.KeyCommit
}

func hasPositions(t shardstate.Table) bool {
	return t == shardstate.TableGroups || t == shardstate.TableKafkaOffsets
}

func hasMessageIDs(t shardstate.Table) bool { return shardstate.Change{Table: t}.IsMessageID() }

// isCopied reports whether an entry belongs in a page of all state, or else of positions.
func isCopied(c shardstate.Change, all bool) bool {
	return all && !isShardOwn(c) || hasPositions(c.Table)
}

// copiedEntries yields the entries that satisfy isCopied, starting at a path.
func copiedEntries(s *shardstate.State, from string, all bool) iter.Seq[shardstate.Change] {
	return entriesOf(s, from, func(t shardstate.Table) bool { return all || hasPositions(t) })
}

// entriesOf yields the entries of the selected tables that are not the shard's own, starting at a path.
func entriesOf(s *shardstate.State, from string, selected func(shardstate.Table) bool) iter.Seq[shardstate.Change] {
	return func(yield func(shardstate.Change) bool) {
		t, first := shardstate.TableShard, ""
		if from != "" {
			t, first = shardstate.Table(from[0]), from[1:]
		}
		for ; t < shardstate.Tables; t, first = t+1, "" {
			if !selected(t) {
				continue
			}
			for key, e := range s.From(t, first) {
				if c := (shardstate.Change{Table: t, Key: key, Entry: e}); !isShardOwn(c) && !yield(c) {
					return
				}
			}
		}
	}
}

// forStandby returns an entry as it is stored on a standby whose log has the given end.
func forStandby(c shardstate.Change, end uint64, all bool) shardstate.Change {
	switch {
	case c.IsKafkaOffset():
		c.Entry = kafkagroups.Position(c.Entry, end)
	case c.Table == shardstate.TableGroups && !all:
		c.Entry = groups.Position(c.Entry, end)
	}
	return c
}

// Consistent returns a view without the entries that Settle could delete.
func Consistent(view shardstate.View) shardstate.View {
	if !view.Role().Standby || isComplete(view) {
		return view
	}
	b := new(shardstate.State).Begin()
	defer b.Release()
	for key, e := range view.From(shardstate.TableShard, "") {
		if c := (shardstate.Change{Key: key, Entry: e}); isShardOwn(c) {
			b.Load(c)
		}
	}
	for c := range copiedEntries(view.State, "", false) {
		b.Load(forStandby(c, view.Next, false))
	}
	view.State = b.Finish()
	return view
}
