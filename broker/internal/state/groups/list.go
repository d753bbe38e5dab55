package groups

import (
	"context"
	"errors"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/shardstate"
)

// List returns the progress of a shard's groups by name.
func List(ctx context.Context, shard *stream.Shard) (map[string]*wire.GroupInfo, error) {
	if s := sharedStore(shard); s != nil {
		_, err := s.ReadState(ctx)
		if e, ok := errors.AsType[*stream.Error](err); err != nil && (!ok || e.Code != wire.CodeFeatureNotEnabled) {
			return nil, err
		}
	}
	return ListRecent(shard)
}

// ListRecent is like List, but does no I/O and may be out of date for a Postgres stream.
func ListRecent(shard *stream.Shard) (infos map[string]*wire.GroupInfo, err error) {
	var view shardstate.View
	if s := sharedStore(shard); s != nil {
		view = s.RecentState()
	} else if view, err = shard.LocalState(); err != nil {
		return nil, err
	}
	infos = make(map[string]*wire.GroupInfo)
	var g group
	for name := range view.From(shardstate.TableGroups, "") {
		if err := g.load(view.State, name, newShardView(shard, view, shard.Now()), false); err != nil {
			return nil, err
		}
		if infos[name] = g.describe(); g.err != nil {
			return nil, storageError(g.err)
		}
	}
	return infos, nil
}

// CountRecords returns the lag that a range of offsets causes for a group that has not polled the shard.
func CountRecords(shard *stream.Shard, from, to uint64) uint64 {
	var g group
	g.at, g.next = newShardView(shard, shardstate.View{State: shard.Tables(), Next: to}, shard.Now()), from
	g.noteGenerationStarts()
	return g.recordsBetween(from, to)
}
