package metrics

import "github.com/prometheus/client_golang/prometheus"

// Kafka contains the metrics of the Kafka listener. Produced batches are counted in Publish.
type Kafka struct {
	Connections  prometheus.Gauge
	Requests     prometheus.Counter
	FetchedBytes prometheus.Counter
	EncodedBytes prometheus.Counter
}

func newKafka(b *builder) Kafka {
	return Kafka{
		Connections:  b.gauge("felix_kafka_connections", "Open connections of Kafka clients."),
		Requests:     b.counter("felix_kafka_requests_total", "Kafka requests served."),
		FetchedBytes: b.counter("felix_kafka_fetched_bytes_total", "Bytes of record batches in Fetch responses."),
		EncodedBytes: b.counter("felix_kafka_encoded_bytes_total", "Bytes of record batches encoded for Fetch responses. Fetchers share an encoding while it is cached."),
	}
}
