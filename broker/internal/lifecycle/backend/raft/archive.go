package raft

import (
	"context"

	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/replica"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
)

// archive implements backend.Archive for a Quorum shard.
type archive struct {
	group  *group
	key    replica.ShardKey
	health *backend.Health
}

func (a archive) Records(from uint64, maxBytes int) ([]seglog.Record, error) {
	return a.group.Records(a.key, from, maxBytes)
}

func (a archive) StoredRecords(from uint64, maxBytes int) ([]seglog.Record, seglog.CompactionMarks, error) {
	page, err := a.group.StoredPage(a.key, from, maxBytes)
	return page.Records, page.Compaction, err
}

func (a archive) Import(ctx context.Context, in stream.Import) (uint64, error) {
	if err := a.health.CheckSpace(); err != nil {
		return 0, err
	}
	return a.group.Import(ctx, a.key, in)
}
