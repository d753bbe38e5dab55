package local

import (
	"context"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/format/logpage"
)

// archive implements backend.Archive for a Durable shard.
type archive struct{ shard *Shard }

func (a archive) Records(from uint64, maxBytes int) ([]seglog.Record, error) {
	records, _, err := a.shard.Segments.Records(from, maxBytes, nil)
	return records, err
}

func (a archive) StoredRecords(from uint64, maxBytes int) ([]seglog.Record, seglog.CompactionMarks, error) {
	records, marks, _, err := logpage.Read(a.shard.Segments, from, maxBytes, nil)
	return records, marks, err
}

func (a archive) Import(ctx context.Context, in stream.Import) (uint64, error) {
	next, err := a.shard.Import(ctx, in)
	if err != nil || in.Epoch != 0 && !a.shard.CommitsBeforeSync.Load() {
		return next, err
	}
	return next, a.shard.Segments.Sync() // with fsync Interval, the imported records are not durable until this sync
}
