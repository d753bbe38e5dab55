package groups

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/rules/grouppolicy"
)

// Site is the shard that serves a request, with its access to the rest of the stream and the broker.
type Site struct {
	Shard  *stream.Shard
	Stream *stream.Stream
	Index  uint32
	// Current returns the stream as it is now. It can gain shards while a poll waits.
	Current func() *stream.Stream
	// Sync waits until Current reflects every earlier change of the catalog, and reports whether it succeeded.
	Sync func(context.Context) bool
	// Send sends a request to the leader of another shard of the stream.
	Send func(context.Context, wire.ShardRequest) (wire.Message, error)
	Gate *capability.Gate
	Log  *slog.Logger
	// DefaultPolicy supplies the fields that a group leaves unset.
	DefaultPolicy grouppolicy.Policy
}

// Shards returns the stream's current shard count.
func (s *Site) Shards() uint32 { return uint32(len(s.Current().Places())) }

func (s *Site) view(ctx context.Context, view shardstate.View, now time.Time) shardView {
	at := newShardView(s.Shard, view, now)
	at.pendingShards, at.defaultPolicy = s.Shard.PendingShards(), s.DefaultPolicy
	current := s.Current()
	at.index, at.shards, at.routing, at.history, at.first = s.Index, uint32(len(current.Places())), current.Routing, current.History, at.oldest
	at.routed, at.cleaned = current.Routed, s.Shard.Cleaned()
	at.compacted = max(view.Compaction().Before, at.cleaned)
	// The seal is read after the view's tail, so it precedes every record of a later epoch in the view.
	if current.Layout().Outdated(s.Shard.SealedEpoch()) {
		at.pendingShards = at.shards + 1 // a seal does not give the count
	}
	if int(s.Index) < len(s.Stream.FirstOffsets) {
		at.first = s.Stream.FirstOffsets[s.Index]
	}
	at.read = func(from, end uint64, maxRecords, maxBytes int) (readResult, error) {
		records, next, err := s.Shard.Read(ctx, stream.ReadOptions{From: from, End: end, MaxRecords: maxRecords, MaxBytes: maxBytes})
		if outside, ok := errors.AsType[*stream.CursorError](err); ok {
			// Retention has just removed the records, or this broker has not read them from the database yet.
			return readResult{next: min(max(from, outside.Available), end), removed: outside.Available > from}, nil
		}
		compacted := max(s.Shard.Tables().Compaction().Before, s.Shard.Cleaned()) // a pass can begin during the read
		return readResult{records: records, next: next, purged: s.Shard.Purged(), compacted: compacted}, err
	}
	at.offsetAt = func(micros int64) (uint64, error) {
		offset, found, err := s.Shard.OffsetForTime(ctx, micros)
		if !found {
			offset = view.Next
		}
		return offset, err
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
