package groups

import (
	"context"
	"math"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/groupformat"
	"felix.dev/felix/internal/format/shardstate"
)

// UsesPolicies reports whether an entry is the header of a group in format version 2.
func UsesPolicies(c shardstate.Change) bool {
	return c.Table == shardstate.TableGroups && len(c.Value) > 0 && c.Value[0] == groupformat.V2
}

// Truncate removes the state that a shard's groups have for the offsets from end on. A point-in-time restore needs it,
// because the groups come from a backup that has later records. It also restarts the handover of ordered groups,
// because the shards are restored to different points and the history can have lost additions.
// Groups in format version 2 are changed only if finalized is set.
func Truncate(ctx context.Context, shard *stream.Shard, end uint64, history wire.ShardHistory, finalized bool) error {
	view, err := shard.ReadState(ctx)
	if err != nil {
		return err
	}
	for name := range view.From(shardstate.TableGroups, "") {
		err := update(ctx, shard, true, func(view shardstate.View, now time.Time) *shardstate.Command {
			// A group that cannot be decoded must not prevent the restore. Its requests report the error.
			var g group
			if g.load(view.State, name, newShardView(shard, view, now), false) != nil || !g.legacy && !finalized {
				return nil
			}
			changed := g.truncate(end)
			if g.handover.known != 0 {
				g.restartHandover(history.Latest())
				changed = true
			}
			if !changed || g.err != nil {
				return nil
			}
			return g.command(view.State, name)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// truncate forgets the records from end on without counting them as lost. It reports whether the group knew any.
func (g *group) truncate(end uint64) (changed bool) {
	for e := range g.entries(nil) {
		if e.offset >= end {
			g.finish(e)
			changed = true
		}
	}
	g.tidy()
	discarded, _ := g.resolve(wire.GroupResolveDiscard, g.dead.offsets(end, math.MaxInt32)) // all offsets are dead letters
	if g.next > end {
		g.next, g.skipped, changed = end, 0, true
	}
	return changed || discarded > 0
}
