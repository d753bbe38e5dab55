package metrics

import "github.com/prometheus/client_golang/prometheus"

// Egress counts log reads for subscriptions. The egress engine reports its writes as EgressTotals.
type Egress struct {
	LogReads prometheus.Counter
}

func newEgress(b *builder) Egress {
	return Egress{
		LogReads: b.counter("felix_egress_log_reads_total", "Pages read from logs instead of the tail ring, for subscriptions and Kafka fetches."),
	}
}
