package adminapi

import (
	"maps"
	"slices"
	"strings"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/broker/relay"
	"felix.dev/felix/broker/stream"
)

// Metrics implements metrics.Source. The collector serializes its calls.
type Metrics struct {
	Registry *registry.Registry
	Broker   func() metrics.State
	// Pollers returns the number of polling subscribers of each stream.
	Pollers func() map[string]int
	IsRelay bool
	// Proxy holds local copies of other brokers' shards for proxied subscriptions. It is nil outside a cluster.
	Proxy *relay.Relay

	cursor   *registry.Cursor
	reported map[catalog.Name]streamSizes // the streams that the collector knows
}

// streamSizes has the figures that background work can change shortly after the last reported change of a stream.
type streamSizes struct {
	log, expanded    int64
	records, dropped uint64
}

// State implements metrics.Source.
func (m *Metrics) State() metrics.State { return m.Broker() }

// ChangedStreams reports the streams that may have changed since the last scrape. A stream is read again until two scrapes
// agree, it has no problem, and all of its subscriptions wait for records.
func (m *Metrics) ChangedStreams(update func(name string, state *metrics.StreamState, subscriptions []metrics.SubscriptionState)) {
	if m.cursor == nil {
		m.cursor, m.reported = m.Registry.NewCursor(), map[catalog.Name]streamSizes{}
	}
	for name, s := range m.cursor.Changed(maps.Keys(m.reported)) {
		if s == nil {
			delete(m.reported, name)
			update(name.String(), nil, nil)
			continue
		}
		state, subscriptions := streamState(s), m.subscriptionsOf(s)
		update(state.Stream, &state, subscriptions)

		sizes := streamSizes{state.LogBytes, state.ExpandedBytes, state.Records, state.DroppedRecords}
		unsettled := sizes != m.reported[name] || len(state.Problems) > 0 || slices.ContainsFunc(subscriptions, isReading)
		if unsettled || s.Entry.Spec.Durability == catalog.Postgres { // a database's failure does not change its shards
			m.cursor.Revisit(name)
		}
		m.reported[name] = sizes
	}
}

func isReading(s metrics.SubscriptionState) bool {
	return s.LagRecords > 0 || s.State != stream.Waiting.String()
}

func streamState(s *registry.Stream) metrics.StreamState {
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
	return out
}

func (m *Metrics) subscriptionsOf(s *registry.Stream) (out []metrics.SubscriptionState) {
	name := s.Entry.Spec.Name.String()
	for _, k := range subscribableShards(s, m.Proxy) {
		for _, i := range k.Subscriptions() {
			out = append(out, metrics.SubscriptionState{ID: i.ID, Stream: name, State: i.State.String(), LagRecords: i.LagRecords, Follower: i.Follower})
		}
	}
	return out
}

// Streams implements metrics.Source. It yields only the streams whose group polls a relay forwards without opening them.
func (m *Metrics) Streams(yield func(metrics.StreamState) bool) {
	if !m.IsRelay {
		return
	}
	for name := range m.Pollers() {
		if _, open := m.reported[splitName(name)]; !open && !yield(metrics.StreamState{Stream: name}) {
			return
		}
	}
}

// splitName reverses catalog.Name.String.
func splitName(text string) (n catalog.Name) {
	n.Tenant, text, _ = strings.Cut(text, "/")
	n.Namespace, n.Stream, _ = strings.Cut(text, "/")
	return n
}

// Subscriptions implements metrics.Source. It yields only the polling subscribers.
func (m *Metrics) Subscriptions(yield func(metrics.SubscriptionState) bool) {
	for name, n := range m.Pollers() {
		for range n {
			if !yield(metrics.SubscriptionState{Stream: name, State: metrics.StatePolling}) {
				return
			}
		}
	}
}
