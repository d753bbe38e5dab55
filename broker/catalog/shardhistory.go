package catalog

import (
	"errors"
	"slices"
)

var errShardHistory = errors.New("the shard history must list increasing counts up to the stream's shard count")

func (e *Entry) hasShardHistory() bool { return len(e.ShardHistory) > 0 }

func usesShardHistory(cmd Command) bool {
	switch c := cmd.(type) {
	case ImportStreams:
		return slices.ContainsFunc(c.Entries, func(e Entry) bool { return e.hasShardHistory() })
	case CreateStream:
		return c.Origin != nil && len(c.Origin.ShardHistory) > 0
	case UpdateStream:
		return c.Change.ShardsAddedAt != 0
	}
	return false
}
