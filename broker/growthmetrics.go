package broker

import "felix.dev/felix/broker/metrics"

// measureGrowth returns the sizes of the structures that grow with history. A relay has none.
func (b *Broker) measureGrowth() (g metrics.Growth) {
	switch m := b.mode.(type) {
	case *member:
		g.History = m.cluster.State().HistoryBytes()
	case *standalone:
		g.History = m.store.State().HistoryBytes()
	default:
		return g
	}
	g.Kinds = b.env.StateMemory.Kinds()
	g.Streams, g.Tenants = b.env.StateMemory.Owners()
	for s := range b.streams.All() {
		for i := range int(s.Entry.Spec.Shards) {
			if shard := s.Status(i).Shard; shard != nil {
				g.History["key_indexes"] += shard.Info().KeyIndexBytes
			}
		}
	}
	return g
}
