package statecopy

import (
	"context"
	"errors"
	"math"
	"slices"

	"felix.dev/felix/internal/format/shardstate"
)

// settleTag marks the cursor of Settle. The tags of a source's positions are odd.
const settleTag = 2

// Copied reports whether a standby has all state of its demoted source.
func Copied(view shardstate.View) bool { return isComplete(view) && storedCursor(view.State).all }

// Settle ends all copies to a standby that is being promoted. Unless the state is complete, it leaves only the groups'
// positions and settings, and the message IDs of its records. Call it after the last import of records and before appending a gap. It is idempotent.
func Settle(ctx context.Context, shard Shard) error {
	for repaired := false; ; {
		view, err := shard.ReadState(ctx)
		if err != nil || !view.Role().Standby || isSettled(view.State) {
			return err
		}
		if !repaired && !Copied(view) {
			if err := settleIDs(ctx, shard, view); err != nil && !errors.Is(err, shardstate.ErrRole) {
				return err
			}
			repaired = true
			continue
		}
		c := nextCursor(view, false) // the shard copies the positions from itself
		if c.tag != settleTag {
			c.tag, c.from = settleTag, ""
		}
		if isComplete(view) {
			c.all, c.from = Copied(view), pathOf(shardstate.Change{Table: shardstate.Tables}) // an empty range
		}
		p := readPage(view.State, c)
		for i, e := range p.entries {
			// The standby can have followed a trim but not the commits before it. Most Kafka consumers skip to the end if
			// their offset is out of range.
			if e.IsKafkaOffset() {
				p.entries[i].Version = max(e.Version, min(shard.Oldest(), view.Next))
			}
		}
		var final []shardstate.Change
		if p.to == "" {
			final = append(final, completeAt(settled))
		}
		if err := p.store(ctx, shard, view, true, final...); err != nil && !errors.Is(err, errOutdated) && !errors.Is(err, shardstate.ErrRole) {
			return err
		}
	}
}

// settleIDs leaves only the message IDs that have their record and their batch.
func settleIDs(ctx context.Context, shard Shard, view shardstate.View) error {
	afterLast, err := repairIDs(ctx, shard, view)
	if err != nil {
		return err
	}
	from := view.Next
	if afterLast > 0 && mayEndInBatch(view, afterLast-1) {
		from = afterLast - 1
	}
	return forgetBatches(ctx, shard, view, from, math.MaxUint64, nil)
}

// mayEndInBatch reports whether a standby can lack records of the batch of IDs at an offset. Compaction splits a batch,
// and an import can end between the parts. An ID has only the offset of its first record, so any end below the source's
// compaction point is in doubt.
func mayEndInBatch(view shardstate.View, offset uint64) bool {
	batch, _ := view.Get(shardstate.TableMessageIDAges, batchKey(offset))
	ids, _ := idsOf(view.State, batch)
	lacksRecord := func(id shardstate.Change) bool { return id.Version >= view.Next }
	return view.Next < view.Followed().Point || slices.ContainsFunc(ids, lacksRecord)
}
