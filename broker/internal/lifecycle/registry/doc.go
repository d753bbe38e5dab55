// Package registry reconciles the streams that a broker serves with its metadata store, and
// is the table in which requests look them up. Standalone brokers, cluster members and relays
// differ only in their store and backends.
//
// A reconcile handles one stream name. It reads the desired entry, configures the backend to match, and stores an
// immutable [Stream] in the table. Changed names pass through a work queue, which reconciles different names
// concurrently, serializes the reconciles of each name, and retries failures. An idle stream has no goroutine or timer,
// and lookups take no lock.
//
// Periodic loops do not visit idle streams either. A [Cursor] yields the streams that have changed or are due. A
// [Selection] and a [Total] use one to maintain a subset of the streams, and a sum over them.
//
// Requests for a stream that cannot be served fail with the cause. Other streams are unaffected.
package registry
