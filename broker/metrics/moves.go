package metrics

import "github.com/prometheus/client_golang/prometheus"

// Moves contains the metrics of Durable shards that move between brokers.
type Moves struct {
	Copied    prometheus.Counter
	Remaining prometheus.Gauge
	Failures  prometheus.Counter
	Handover  prometheus.Histogram
	Freed     prometheus.Counter
}

func newMoves(b *builder) Moves {
	return Moves{
		Copied:    b.counter("felix_shard_move_copied_bytes_total", "Bytes of Durable shards copied to this broker."),
		Remaining: b.gauge("felix_shard_move_remaining_bytes", "Bytes that the moves in progress still have to copy to this broker."),
		Failures:  b.counter("felix_shard_move_failures_total", "Failed attempts to copy a Durable shard to this broker."),
		Handover: b.latencyHistogram("felix_shard_move_handover_seconds",
			"Time from stopping a moving shard's writes until its copy on this broker is complete."),
		Freed: b.counter("felix_shard_move_freed_copies_total", "Copies of Durable shards deleted after a move finished or was cancelled."),
	}
}
