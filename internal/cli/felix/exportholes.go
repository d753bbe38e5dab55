package felix

import (
	"cmp"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/rules/shardplan"
)

// exportHoles returns the removed ranges that can have newer records of an exported key. It returns nil if e is nil.
func exportHoles(e *catalog.Entry, from uint64, stored []shardplan.Range) (holes []shardplan.Range) {
	if e == nil {
		return nil
	}
	identity := &wire.StreamDetails{Incarnation: e.Incarnation, GroupIncarnation: cmp.Or(e.Mirror.Origin, e.Restore.Source)}
	for _, hole := range shardplan.NewReader(e.Layout(), shardplan.Request{Start: wire.StartAt(from)}).Holes(stored) {
		if hole.Start = max(hole.Start, shardplan.FirstRemoved(identity, e.FirstOffsets[hole.Shard])); hole.Start < hole.End {
			holes = append(holes, hole)
		}
	}
	return holes
}
