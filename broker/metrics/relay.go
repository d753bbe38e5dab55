package metrics

import "github.com/prometheus/client_golang/prometheus"

// RelayResult is the result of a publish that a relay forwarded upstream.
type RelayResult string

// Results of relayed publishes.
const (
	RelayOK      RelayResult = "ok"
	RelayRefused RelayResult = "refused" // the upstream rejected the publish
	RelayUnknown RelayResult = "unknown" // the publish was sent, but no response arrived
)

var relayResults = []RelayResult{RelayOK, RelayRefused, RelayUnknown}

// Relay contains the metrics of a relay. Package relay updates them.
type Relay struct {
	Streams   prometheus.Gauge
	Live      prometheus.Gauge
	History   prometheus.Gauge
	Records   prometheus.Counter
	Bytes     prometheus.Counter
	Lost      prometheus.Counter
	Publishes Counters[RelayResult]
}

func newRelay(b *builder) Relay {
	return Relay{
		Streams: b.gauge("felix_relay_streams", "Upstream streams open on this relay."),
		Live:    b.gauge("felix_relay_upstream_subscriptions", "Shared upstream subscriptions, one per active shard on this relay."),
		History: b.gauge("felix_relay_history_subscriptions", "Upstream subscriptions opened for subscribers behind the relay's tail ring."),
		Records: b.counter("felix_relay_records_total", "Records received on shared upstream subscriptions, excluding history reads."),
		Bytes:   b.counter("felix_relay_bytes_total", "Bytes received on shared upstream subscriptions, excluding history reads."),
		Lost:    b.counter("felix_relay_upstream_lost_total", "Upstream subscriptions interrupted by a lost broker or connection, a shard move, or relay lag."),
		Publishes: newCounters(b, "felix_relay_publishes_total",
			"Publishes forwarded upstream, by result.", "result", relayResults),
	}
}
