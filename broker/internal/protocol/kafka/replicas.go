package kafka

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/stream"
)

// Replication is an immutable snapshot of the health of a cluster's replicas.
type Replication struct {
	Self   string // this broker's node ID
	Nodes  map[string]Node
	Groups map[uint32]ReplicaSet // by Raft group
}

// Node is a broker of the cluster, which may be down or have no Kafka listener.
type Node struct {
	Addr  string // last known Kafka address, or empty
	Zone  string
	Owned ReplicaSet // describes the unreplicated shards that the broker owns
}

// ReplicaSet lists the brokers that store a shard, by node ID.
type ReplicaSet struct {
	All, InSync, Offline []string
	// Leaderless is set if the shard cannot have a leader until a broker returns. It is not set during an election, when
	// brokers queue requests for the next leader. Clients would otherwise pause until their next metadata refresh.
	Leaderless bool
}

// clusterView adds replicas and racks to a brokerView.
type clusterView struct {
	brokerView
	Replication

	cluster Cluster          // nil outside a cluster
	ids     map[string]int32 // a distinct replica ID for each node
	racks   map[int32]string // by broker ID
}

// clusterView returns the current view. It may wait briefly for other brokers.
func (c *conn) clusterView() *clusterView {
	v := &clusterView{brokerView: c.brokers(), cluster: c.srv.cfg.Cluster}
	if v.cluster == nil {
		return v
	}
	v.Replication, v.ids, v.racks = v.cluster.Replication(), make(map[string]int32), make(map[int32]string)
	sharing := make(map[int32]int)
	for name, node := range v.Nodes {
		id := brokerID(name)
		if addr, ok := v.others[name]; ok {
			id = brokerID(addr)
		} else if name == v.Self {
			id = v.self.id
		} else if node.Addr != "" {
			id = brokerID(node.Addr)
		}
		if sharing[id]++; sharing[id] > 1 && v.racks[id] != node.Zone {
			node.Zone = "" // a load balancer that spans zones has no rack
		}
		v.ids[name], v.racks[id] = id, node.Zone
	}
	for name, id := range v.ids {
		if sharing[id] > 1 {
			v.ids[name] = brokerID(name)
		}
	}
	return v
}

func (v *clusterView) clusterID() string {
	if v.cluster == nil {
		return "felix"
	}
	return v.cluster.ID()
}

// rack returns the zone of a broker, or nil if it has none.
func (v *clusterView) rack(b broker) *string {
	if zone := v.racks[b.id]; zone != "" {
		return &zone
	}
	return nil
}

// partitions describes the shards of a stream.
func (v *clusterView) partitions(st *stream.Stream) []kmsg.MetadataResponseTopicPartition {
	var assignments []catalog.ShardPlace
	if v.cluster != nil {
		assignments = v.cluster.Assignments(st.Incarnation)
	}
	partitions := make([]kmsg.MetadataResponseTopicPartition, len(st.Places()))
	for i, place := range st.Places() {
		var set ReplicaSet
		switch {
		case i >= len(assignments):
		case assignments[i].Group != 0:
			set = v.Groups[assignments[i].Group]
		default:
			set = v.Nodes[assignments[i].Owner].Owned
		}
		_, remote := place.Here()
		partitions[i] = v.partition(i, set, remote)
	}
	return partitions
}

// partition describes a shard. remote is nil if this broker serves the shard.
func (v *clusterView) partition(index int, set ReplicaSet, remote *stream.Elsewhere) kmsg.MetadataResponseTopicPartition {
	leader := v.Self
	if remote != nil {
		leader = remote.NodeID
	}
	p := partitionMetadata(index, v.serving(leader).id)
	if len(set.All) == 0 && (remote == nil || !remote.Lost) { // the cluster does not store the shard, or has not assigned it yet
		return p
	}
	if remote != nil && (remote.Lost || set.Leaderless) {
		if p.Leader, p.ErrorCode, set.InSync = -1, kerr.LeaderNotAvailable.Code, nil; remote.Lost {
			set.Offline = set.All
		}
	}
	// Tools expect the leader among the replicas, so a broker that forwards to the leader lends it its ID.
	lends := slices.Contains(set.InSync, leader) && !slices.ContainsFunc(set.All, func(node string) bool { return v.ids[node] == p.Leader })
	idsOf := func(nodes []string) []int32 {
		ids := make([]int32, len(nodes))
		for i, node := range nodes {
			if ids[i] = v.ids[node]; lends && node == leader {
				ids[i] = p.Leader
			} else if ids[i] == 0 { // the broker was removed from the cluster
				ids[i] = brokerID(node)
			}
		}
		return ids
	}
	p.Replicas, p.ISR, p.OfflineReplicas = idsOf(set.All), idsOf(set.InSync), idsOf(set.Offline)
	return p
}
