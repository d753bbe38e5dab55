// Package kafka serves the Kafka protocol over package service. A topic is a stream of the session's namespace, a
// partition is a shard, and offsets are unchanged.
//
// # Invariants
//
//   - ApiVersions lists exactly the requests in the apis table. Any other request closes the connection, as in Kafka.
//   - Responses are sent in request order.
//   - Every broker serves every partition. It forwards produced batches and fetches from a fed shard if necessary.
//   - A record batch is validated completely before any of its records is published.
//   - An incremental fetch returns the records of a full fetch of its session. A session belongs to one connection.
//
// # Concurrency
//
// Each connection has one goroutine that reads requests and runs their handlers, one at a time. A handler may block.
// Only Produce requests overlap: a second goroutine sends their responses while later requests are read.
package kafka
