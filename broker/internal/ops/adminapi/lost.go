package adminapi

import (
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/stream"
)

// maxLostStreams limits the number of streams with lost shards that a cluster status lists. The rest are omitted.
const maxLostStreams = 100

func lostStreams(st *catalog.State) (names []string) {
	for e := range st.All() {
		for shard := range e.Spec.Shards {
			if st.ShardLost(e, shard) {
				names = append(names, e.Spec.Name.String())
				break
			}
		}
		if len(names) == maxLostStreams {
			break
		}
	}
	return names
}

// markLost sets the error of each shard whose only copy is lost.
func markLost(st *catalog.State, streams []admin.Stream) {
	for i := range streams {
		e := st.ByIncarnation(streams[i].Incarnation)
		for j := range streams[i].Shards {
			if k := &streams[i].Shards[j]; st.ShardLost(e, k.Shard) {
				k.Error, k.Reason = stream.LostShardError().Message, admin.ReasonShardLost
			}
		}
	}
}
