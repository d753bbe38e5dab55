package registry

import "felix.dev/felix/broker/stream"

// admitShards returns an error if a standalone broker has no memory for n new shards. A cluster's store checks the
// brokers that receive the shards.
func (r *Registry) admitShards(n uint32) error {
	if r.cfg.Cluster != nil {
		return nil
	}
	return stream.AdmitShards(r.cfg.Memory, int(n))
}
