package adminapi

import (
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/broker/relay"
)

// Metrics implements metrics.Source.
type Metrics struct {
	Registry *registry.Registry
	Broker   func() metrics.State
	// Pollers returns the number of polling subscribers of each stream.
	Pollers func() map[string]int
	IsRelay bool
	// Proxy holds local copies of other brokers' shards for proxied subscriptions. It is nil outside a cluster.
	Proxy *relay.Relay
}

// State implements metrics.Source.
func (m Metrics) State() metrics.State { return m.Broker() }

// Streams implements metrics.Source.
func (m Metrics) Streams(yield func(metrics.StreamState) bool) {
	var unopened map[string]int
	if m.IsRelay { // a relay forwards group polls without opening their stream
		unopened = m.Pollers()
	}
	for _, s := range m.Registry.List() {
		out := metrics.StreamState{Stream: s.Entry.Spec.Name.String()}
		for i := range int(s.Entry.Spec.Shards) {
			st := s.Status(i)
			if p := problemOf(&st); p != nil {
				out.Problems = append(out.Problems, p.Kind)
			}
			if st.Shard == nil {
				continue
			}
			info, counts := st.Shard.Info(), st.Shard.Counts()
			out.Records += counts.Records
			out.DroppedRecords += counts.Dropped
			if !s.Entry.Spec.Name.IsCache() {
				out.KeylessRecords += counts.Keyless
			}
			out.LogBytes += info.LogBytes
			out.ExpandedBytes += st.Shard.ExpandedBytes()
			if s.Entry.Spec.Compaction.Enabled {
				out.UncompactedBytes += st.Shard.Cleaning().Status().DirtyBytes
			}
			out.TailBytes += info.TailBytes
		}
		delete(unopened, out.Stream)
		if !yield(out) {
			return
		}
	}
	for name := range unopened {
		if !yield(metrics.StreamState{Stream: name}) {
			return
		}
	}
}

// Subscriptions implements metrics.Source.
func (m Metrics) Subscriptions(yield func(metrics.SubscriptionState) bool) {
	for name, n := range m.Pollers() {
		for range n {
			if !yield(metrics.SubscriptionState{Stream: name, State: metrics.StatePolling}) {
				return
			}
		}
	}
	for _, v := range m.Registry.List() {
		for _, k := range subscribableShards(v, m.Proxy) {
			for _, i := range k.Subscriptions() {
				if !yield(metrics.SubscriptionState{ID: i.ID, Stream: i.Stream.String(), State: i.State.String(), LagRecords: i.LagRecords, Follower: i.Follower}) {
					return
				}
			}
		}
	}
}
