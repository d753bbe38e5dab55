package statecopy

import (
	"context"
	"errors"
	"math"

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
	if _, err := repairIDs(ctx, shard, view); err != nil {
		return err
	}
	return forgetBatches(ctx, shard, view, view.Next, math.MaxUint64, nil)
}
