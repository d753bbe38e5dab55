// Package fieldtest publishes batches with null values, producer times and record sequences, as the Kafka listener
// does, and checks that a stream's first shard stores each once and exactly.
package fieldtest
