package adminapi

import (
	"context"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
)

// LogSizes returns, for each stream, the bytes of this broker's logs by shard. For a shard without a local copy, it asks
// the serving broker if represents returns true for that broker. It omits the shards whose size is unknown.
func (a Streams) LogSizes(ctx context.Context, names []catalog.Name, represents func(node string) bool) []map[uint32]int64 {
	sizes, remote := make([]map[uint32]int64, len(names)), make([]admin.Stream, len(names))
	for i, name := range names {
		s := a.Registry.Get(name)
		if s == nil {
			continue
		}
		sizes[i], remote[i].Incarnation = make(map[uint32]int64), s.Entry.Incarnation
		for shard := range s.Entry.Spec.Shards {
			st := s.Status(int(shard))
			k := admin.Shard{Shard: shard, Owner: st.Route.Node}
			if st.Shard != nil {
				describeShard(&k, &st)
				sizes[i][shard] = k.LogBytes
			} else if a.Peers != nil && k.Owner != "" && represents(k.Owner) {
				remote[i].Shards = append(remote[i].Shards, k)
			}
		}
	}
	if a.Peers != nil {
		a.Peers.fillRemoteStatus(ctx, remote)
	}
	for i := range remote {
		for j := range remote[i].Shards {
			if k := &remote[i].Shards[j]; k.Reason != reasonNotReported {
				sizes[i][k.Shard] = k.LogBytes
			}
		}
	}
	return sizes
}
