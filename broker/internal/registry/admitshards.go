package registry

import (
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/stream"
)

// usualReplicas is the number of brokers that admitShards expects to open a Quorum shard.
const usualReplicas = 3

// admitShards returns an error if this broker has no memory for its share of n new shards. In a cluster it assumes that
// the shards are spread evenly, and that the other brokers are as full as this one.
func (r *Registry) admitShards(spec *catalog.StreamSpec, n uint32) error {
	brokers, copies := max(len(r.Brokers()), 1), 1
	if spec.Durability == catalog.Quorum {
		copies = min(usualReplicas, brokers)
	}
	return stream.AdmitShards(r.cfg.Memory, (int(n)*copies+brokers-1)/brokers)
}
