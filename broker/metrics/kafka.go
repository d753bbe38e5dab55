package metrics

import "github.com/prometheus/client_golang/prometheus"

// Kafka contains the metrics of the Kafka listener. Produced batches are counted in Publish.
type Kafka struct {
	Connections  prometheus.Gauge
	Requests     prometheus.Counter
	FetchedBytes prometheus.Counter
	EncodedBytes prometheus.Counter

	FetchSessions        prometheus.Gauge
	FetchSessionsEvicted prometheus.Counter
	FetchSessionsRefused prometheus.Counter
	IncrementalFetches   prometheus.Counter
	VisitedPartitions    prometheus.Counter
}

func newKafka(b *builder) Kafka {
	return Kafka{
		Connections:  b.gauge("felix_kafka_connections", "Open connections of Kafka clients."),
		Requests:     b.counter("felix_kafka_requests_total", "Kafka requests served."),
		FetchedBytes: b.counter("felix_kafka_fetched_bytes_total", "Bytes of record batches in Fetch responses."),
		EncodedBytes: b.counter("felix_kafka_encoded_bytes_total", "Bytes of record batches encoded for Fetch responses. Fetchers share an encoding while it is cached."),

		FetchSessions:        b.gauge("felix_kafka_fetch_sessions", "Fetch sessions in the cache."),
		FetchSessionsEvicted: b.counter("felix_kafka_fetch_sessions_evicted_total", "Fetch sessions removed because the cache was full."),
		FetchSessionsRefused: b.counter("felix_kafka_fetch_sessions_refused_total", "Requests for a fetch session that did not fit the cache. They are served as full fetches."),
		IncrementalFetches:   b.counter("felix_kafka_incremental_fetches_total", "Fetch requests that continued a session."),
		VisitedPartitions:    b.counter("felix_kafka_fetch_visited_partitions_total", "Partitions that Fetch requests checked for records. A full fetch checks all that it names."),
	}
}
