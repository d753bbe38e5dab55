package adminapi

import (
	"context"
	"slices"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
)

const methodLiveKey = "shard.livekey.v1"

// FindLiveKey implements service.KeyRouting.
func (a Streams) FindLiveKey(ctx context.Context, st *stream.Stream, shard uint32, keys [][]byte) (key []byte, found bool, _ error) {
	e, err := a.entryOf(st)
	if err != nil {
		return nil, false, err
	}
	if a.Peers != nil && a.Peers.Cluster.State().ShardLost(e, shard) { // the shard can return with a value of the key
		return nil, false, stream.LostShardError()
	}
	resp, err := callShard(ctx, a, methodLiveKey, liveKeyRequest{logRequest{Name: admin.Name(st.Name), Incarnation: st.Incarnation, Shard: shard}, keys})
	return resp.Key, resp.Found, err
}

type liveKeyRequest struct {
	logRequest

	Keys [][]byte `json:"keys"`
}

type liveKeyResponse struct {
	Found bool   `json:"found,omitempty"`
	Key   []byte `json:"key,omitempty"`
}

func (req liveKeyRequest) target() *logRequest { return &req.logRequest }

// serve searches the log backwards once. A tombstone removes its key from the search.
func (req liveKeyRequest) serve(ctx context.Context, s *stream.Shard) (none liveKeyResponse, _ error) {
	if err := s.ConfirmMark(ctx); err != nil {
		return none, err
	}
	query, wanted := &seglog.KeyQuery{Keys: slices.Clone(req.Keys)}, make(map[string]bool, len(req.Keys))
	for _, key := range req.Keys {
		wanted[string(key)] = true
	}
	query.Match = func(key []byte) bool { return wanted[string(key)] }
	for end := s.Mark(); len(wanted) > 0; {
		offset, found, err := s.OffsetOfLastMatches(ctx, query, 1, end)
		if err != nil || found == 0 {
			return none, err
		}
		records, _, err := s.Read(ctx, stream.ReadOptions{From: offset, End: offset + 1})
		if err != nil {
			return none, err
		}
		if end = offset; len(records) == 0 { // compacted since the search
			continue
		}
		if !records[0].Null {
			return liveKeyResponse{Found: true, Key: records[0].Key}, nil
		}
		delete(wanted, string(records[0].Key))
		query.Keys = slices.DeleteFunc(query.Keys, func(key []byte) bool { return !query.Match(key) })
	}
	return none, nil
}
