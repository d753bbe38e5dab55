// Package kafkatest is a minimal Kafka client for tests. It never retries, and starts no goroutine that outlasts a call.
//
// Unlike franz-go's client, it runs in simulated time without a build tag.
package kafkatest
