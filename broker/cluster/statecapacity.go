package cluster

import (
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/statemem"
)

// StateCapacity returns each broker's memory for shard state, and the lowest replica count of any shard group. It returns
// no brokers if any of them has not reported its memory.
func (c *Cluster) StateCapacity() (brokers []statemem.Usage, replicas int) {
	st := c.State()
	for _, b := range st.Brokers() {
		u := c.peers.stateMemory(b.NodeID)
		if b.NodeID == c.cfg.Self.Node {
			u = c.cfg.StateMemory.Report()
		}
		if u == nil || u.StoredLimit == 0 {
			return nil, 0
		}
		brokers = append(brokers, *u)
	}
	replicas = len(brokers)
	for _, g := range st.Groups() {
		if g.ID != catalog.MetadataGroup {
			replicas = min(replicas, len(g.Target))
		}
	}
	return brokers, replicas
}
