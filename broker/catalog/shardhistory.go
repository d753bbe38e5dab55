package catalog

import (
	"errors"
	"fmt"
	"slices"

	"felix.dev/felix/broker/wire"
)

var errShardHistory = errors.New("the shard history must list increasing counts up to the stream's shard count, with a tail for all earlier shards or none")

func (e *Entry) hasShardHistory() bool { return len(e.ShardHistory) > 0 }

func usesShardHistory(cmd Command) bool {
	switch c := cmd.(type) {
	case ImportStreams:
		return slices.ContainsFunc(c.Entries, func(e Entry) bool { return e.hasShardHistory() })
	case CreateStream:
		return c.Origin != nil && len(c.Origin.ShardHistory) > 0
	case UpdateStream:
		return c.Change.Addition != nil
	}
	return false
}

// historyWith returns the stream's history after its count has increased to shards. A nil addition is not recorded.
func (e *Entry) historyWith(a *wire.ShardAddition, shards uint32) (wire.ShardHistory, error) {
	if a == nil {
		return e.ShardHistory, nil
	}
	if a.From != e.Spec.Shards || a.To != shards {
		return nil, fmt.Errorf("%w: it has %d shards", ErrConflict, e.Spec.Shards)
	}
	history := append(slices.Clip(e.ShardHistory), *a)
	if !history.Valid(shards) {
		return nil, errShardHistory
	}
	return history, nil
}
