package broker

import (
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/metrics"
)

// growthMeter returns a function that measures the structures that grow with history. A relay has none.
func (b *Broker) growthMeter() func() metrics.Growth {
	keyIndexes := registry.NewTotal(b.streams, keyIndexBytes)
	return func() (g metrics.Growth) {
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
		g.History["key_indexes"] = int64(keyIndexes.Sum())
		return g
	}
}

func keyIndexBytes(s *registry.Stream) (bytes registry.Count) {
	for _, k := range s.LocalShards() {
		bytes += registry.Count(k.Info().KeyIndexBytes)
	}
	return bytes
}
