package groups

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"felix.dev/felix/broker/internal/capability"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/shardstate"
)

// Site is the shard that serves a request, with its access to the rest of the stream and the broker.
type Site struct {
	Shard  *stream.Shard
	Stream *stream.Stream
	Index  uint32
	// Shards returns the stream's current shard count, which can grow while a poll waits.
	Shards func() uint32
	// Send sends a request to the leader of another shard of the stream.
	Send func(context.Context, wire.ShardRequest) (wire.Message, error)
	Gate *capability.Gate
	Log  *slog.Logger
}

func (s *Site) view(ctx context.Context, view shardstate.View, now time.Time) shardView {
	at := newShardView(s.Shard, view, now)
	at.index, at.shards, at.routing, at.first = s.Index, s.Shards(), s.Stream.Routing, at.oldest
	if int(s.Index) < len(s.Stream.FirstOffsets) {
		at.first = s.Stream.FirstOffsets[s.Index]
	}
	at.read = func(from, end uint64, maxRecords, maxBytes int) (readResult, error) {
		records, next, err := s.Shard.Read(ctx, stream.ReadOptions{From: from, End: end, MaxRecords: maxRecords, MaxBytes: maxBytes})
		if outside, ok := errors.AsType[*stream.CursorError](err); ok {
			// Retention has just removed the records, or this broker has not read them from the database yet.
			return readResult{next: min(max(from, outside.Available), end), removed: outside.Available > from}, nil
		}
		return readResult{records: records, next: next}, err
	}
	return at
}

// requirePolicies returns an error unless groups may use format version 2.
func (s *Site) requirePolicies() error {
	if err := s.Gate.Require(capability.GroupPolicies); err != nil {
		return &stream.Error{Code: wire.CodeFeatureNotEnabled, Retry: wire.RetryFatal, Reason: capability.Reason, Message: err.Error()}
	}
	return nil
}
