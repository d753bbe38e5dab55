package broker

import (
	"felix.dev/felix/broker/route"
)

// ShardLost implements registry.Cluster.
func (m *member) ShardLost(key route.Key) bool {
	st := m.cluster.State()
	return st.ShardLost(st.ByIncarnation(key.Incarnation), key.Shard)
}
