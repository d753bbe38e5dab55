// Package kafka tests the Kafka listener of real broker processes with kcat, which uses librdkafka.
//
// Run the tests with `make test-kafka`. They fail if kcat is not installed.
package kafka
