package metrics

import "github.com/prometheus/client_golang/prometheus"

// ForwardResult is the result of a publish that was forwarded, or queued until its shard had an owner.
type ForwardResult string

// Results of forwarded publishes.
const (
	ForwardWritten     ForwardResult = "written"
	ForwardRefused     ForwardResult = "refused"     // rejected for a reason other than availability
	ForwardUnavailable ForwardResult = "unavailable" // no broker accepted the publish in time
	ForwardUnknown     ForwardResult = "unknown"     // the publish may have been written
)

// Forward contains the metrics of forwarded publishes. Package route updates them.
type Forward struct {
	Publishes Counters[ForwardResult]
	Again     prometheus.Counter
	Held      prometheus.Gauge
}

func newForward(b *builder) Forward {
	return Forward{
		Publishes: newCounters(b, "felix_forwarded_publishes_total",
			"Publishes forwarded to another broker or held until their shard had an owner, by result.", "result",
			[]ForwardResult{ForwardWritten, ForwardRefused, ForwardUnavailable, ForwardUnknown}),
		Again: b.counter("felix_forward_retries_total", "Retries of forwarded publishes that were not written or were idempotent."),
		Held:  b.gauge("felix_forward_held_publishes", "Publishes waiting for their shard to have an available owner."),
	}
}
