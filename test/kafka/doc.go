// Package kafka tests the Kafka listener of real broker processes with franz-go and with kcat, which uses librdkafka.
//
// Run the tests with `make test-kafka`. They fail if kcat is not installed.
package kafka
