package adminapi

import (
	"context"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/metadata"
	"felix.dev/felix/broker/stream"
)

const (
	methodIDs  = "shard.ids.v1"
	methodMark = "shard.mark.v1"
	// markTimeout limits how long an unresponsive shard delays the publish that clears Routed.
	markTimeout = 500 * time.Millisecond
)

func (a Streams) entryOf(st *stream.Stream) (*catalog.Entry, error) {
	s := a.Registry.Get(catalog.Name(st.Name))
	if s == nil || s.Entry.Incarnation != st.Incarnation {
		return nil, metadata.NotFound(catalog.Name(st.Name))
	}
	return s.Entry, nil
}

// ClearRouted implements service.KeyRouting.
func (a Streams) ClearRouted(ctx context.Context, st *stream.Stream) error {
	e, err := a.entryOf(st)
	if err != nil {
		return err
	}
	if stored := a.Registry.Stored(e.Spec.Name); stored != nil && stored.Incarnation == e.Incarnation && !stored.Epochs.Routed {
		return nil
	}
	return a.Registry.Step(ctx, e, catalog.Condition{}, catalog.EpochStep{Action: catalog.ClearRouted, Tails: new(a.marks(ctx, e))})
}

// marks returns the committed mark of each shard, or 0 for an unavailable shard.
func (a Streams) marks(ctx context.Context, e *catalog.Entry) []uint64 {
	ctx, cancel := context.WithTimeout(ctx, markTimeout)
	defer cancel()
	marks := make([]uint64, e.Spec.Shards)
	_ = a.eachShard(ctx, e, func(ctx context.Context, shard logRequest) error {
		marks[shard.Shard], _ = callShardOnce(ctx, a, methodMark, markRequest{shard}) // an error must not cancel the other calls
		return nil
	})
	return marks
}

type markRequest struct{ logRequest }

func (markRequest) serve(_ context.Context, s *stream.Shard) (uint64, error) { return s.Mark(), nil }

// FindMessageIDs implements service.KeyRouting.
func (a Streams) FindMessageIDs(ctx context.Context, st *stream.Stream, shard uint32, ids [][]byte) (stream.KnownIDs, error) {
	e, err := a.entryOf(st)
	if err != nil || a.Peers != nil && a.Peers.Cluster.State().ShardLost(e, shard) {
		return stream.KnownIDs{}, err
	}
	return callShard(ctx, a, methodIDs, idsRequest{logRequest{Name: admin.Name(st.Name), Incarnation: st.Incarnation, Shard: shard}, ids})
}

type idsRequest struct {
	logRequest

	IDs [][]byte `json:"ids"`
}

func (req idsRequest) serve(ctx context.Context, s *stream.Shard) (stream.KnownIDs, error) {
	return s.FindMessageIDs(ctx, req.IDs)
}
