package adminapi

import (
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/stream"
)

// maxLostStreams limits the size of a cluster status.
const maxLostStreams = 100

// lostStreams returns the names of up to maxLostStreams streams that have a lost shard.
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

// markLost sets the error of each lost shard.
func markLost(st *catalog.State, streams []admin.Stream) {
	for i := range streams {
		e := st.ByIncarnation(streams[i].Incarnation)
		for j := range streams[i].Shards {
			if k := &streams[i].Shards[j]; st.ShardLost(e, k.Shard) {
				k.Error = stream.LostShardError().Message
			}
		}
	}
}
