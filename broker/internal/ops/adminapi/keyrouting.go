package adminapi

import (
	"context"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/metadata"
	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/stream"
)

const methodIDs = "shard.ids.v1"

func (a Streams) entryOf(st *stream.Stream) (*catalog.Entry, error) {
	s := a.Registry.Get(catalog.Name(st.Name))
	if s == nil || s.Entry.Incarnation != st.Incarnation {
		return nil, metadata.NotFound(catalog.Name(st.Name))
	}
	return s.Entry, nil
}

// FindMessageIDs implements service.KeyRouting.
func (a Streams) FindMessageIDs(ctx context.Context, st *stream.Stream, shard uint32, ids [][]byte) (stream.KnownIDs, error) {
	e, err := a.entryOf(st)
	if err != nil {
		return stream.KnownIDs{}, err
	}
	if a.Peers != nil && a.Peers.Cluster.State().ShardLost(e, shard) { // the shard can return with a record of these IDs
		return stream.KnownIDs{}, service.ErrShardLost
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
