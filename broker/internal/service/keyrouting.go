package service

import (
	"context"

	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// KeyRouting is what publishes need from the catalog and from other shards, so that keys can move between shards.
type KeyRouting interface {
	// ClearRouted stores in the catalog that the stream is no longer Routed.
	ClearRouted(context.Context, *stream.Stream) error
	// FindMessageIDs asks a shard, on any broker, for message IDs. It retries until the context ends.
	FindMessageIDs(ctx context.Context, st *stream.Stream, shard uint32, ids [][]byte) (stream.KnownIDs, error)
	// FindLiveKey asks a shard, on any broker, for one of the keys whose newest record there is not a tombstone. It
	// retries until the context ends.
	FindLiveKey(ctx context.Context, st *stream.Stream, shard uint32, keys [][]byte) (key []byte, found bool, _ error)
}

// epochOf returns the epoch that writes to st carry, or 0 if its shards cannot be sealed.
func (s *Service) epochOf(st *stream.Stream) uint32 {
	if st.Epoch == 1 && !st.Routed && s.RelayID == "" && !s.Capabilities.Enabled(capability.SealedEpochs) {
		return 0
	}
	return st.Epoch
}

// admitForeignKeys must precede a write that can store a key outside its chain. A relay leaves that to its upstream.
func (s *Service) admitForeignKeys(ctx context.Context, st *stream.Stream) *stream.Error {
	if !st.Routed || s.KeyRouting == nil {
		return nil
	}
	if st.Standby {
		return stream.StandbyError()
	}
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	if err := s.KeyRouting.ClearRouted(ctx, st); err != nil {
		s.Log.Warn("failed to record that publishers choose the shards of a stream", "stream", st.Name.String(), "error", err)
		return notWrittenError(stream.ReasonNotReady, "the first publish that chooses a key's shard must update the catalog, which is unavailable")
	}
	return nil
}

// admitKeys prepares the call's shard for records with the given metadata, or with the given key if there is none.
func (c *Call) admitKeys(ctx context.Context, key []byte, meta wire.Metadata) *stream.Error {
	l := c.Stream.Layout()
	l.Shards = max(l.Shards, l.History.Latest())
	if l.Routed && (len(meta) == 0 && key != nil && wire.ShardOf(key, true, l.Shards, l.Routing) != c.Index || hasForeignKey(l, c.Index, meta)) {
		return c.svc.admitForeignKeys(ctx, c.Stream)
	}
	return nil
}

func notWrittenError(reason, cause string) *stream.Error {
	return &stream.Error{Code: wire.CodeShardUnavailable, Retry: wire.RetryNow, Reason: reason, Message: cause + "; nothing was written"}
}

func addingShardsError() *stream.Error {
	return notWrittenError(stream.ReasonMoving, "shards are being added to the stream")
}

func shardsSealedError() *stream.Error {
	return notWrittenError(wire.ReasonShardsSealed, "shards were added since the batch was built")
}
