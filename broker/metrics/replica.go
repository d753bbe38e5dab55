package metrics

import "github.com/prometheus/client_golang/prometheus"

// Replica contains the metrics of replicated shards. Package replica updates them through the Raft backend's hooks.
type Replica struct {
	Publishes prometheus.Counter
	Fetched   prometheus.Counter
	Sent      prometheus.Counter
	Broken    prometheus.Counter
}

func newReplica(b *builder) Replica {
	return Replica{
		Publishes: b.counter("felix_replica_publishes_total", "Publishes in Raft entries proposed by this broker. "+
			"Divide by felix_quorum_proposals_total for publishes per entry."),
		Fetched: b.counter("felix_replica_fetched_bytes_total", "Bytes of missing records fetched from other brokers."),
		Sent:    b.counter("felix_replica_sent_bytes_total", "Bytes of records sent to other brokers for catch-up or repair."),
		Broken:  b.counter("felix_replica_broken_shards_total", "Times a shard replica on this broker was found corrupt or incomplete and needed repair."),
	}
}
