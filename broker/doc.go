// Package broker starts a [Broker] from a [Config], wiring together everything from the
// catalog to the QUIC listener, and shuts it down in order.
//
// Subpackages serve requests (server, admin), order records (stream) and store them
// (seglog). None of them imports this package.
//
// A standalone broker stores its catalog in a file. A cluster member opens, closes, leads
// and deletes shards according to the replicated catalog. A relay has no catalog and serves
// the streams of its upstream.
//
// # Data directory
//
//	<data>/lock                  held by the running broker
//	<data>/catalog.json          stream catalog of a standalone broker
//	<data>/wal/                  write-ahead log shared by all shards and Raft groups
//	<data>/instance              identity of this directory; without it the broker is a new instance
//	<data>/cluster.json          cluster id and last known peer addresses
//	<data>/removed/<instance>/   quarantined data of a broker that was removed and rejoined
//	<data>/raft/<group>/         Raft terms, votes and snapshots
//	<data>/quic-reset.key        stateless reset key, so that clients detect a restart immediately
//	<data>/tls/                  self-signed certificate
//	<data>/dev/                  key, token and context file for development mode
//	<data>/streams/<tenant>/<namespace>/<stream>/<incarnation>/<shard>/   shard log
//
// The write-ahead log can hold acknowledged records that are not yet durable in the shard
// logs.
//
// # Invariants
//
//   - Only one broker at a time uses a data directory.
//   - A stream's directory is removed only after the catalog has a tombstone for the
//     stream, and only if it contains a deletion marker. Other data unknown to the catalog
//     is reported and left in place.
//   - A memory shard assigns only offsets that the catalog has reserved for it.
//   - Requests for a stream that cannot be served fail with the cause. Other streams are
//     unaffected.
//   - If Start fails, it releases everything that it acquired before returning.
//
// # Shutdown
//
//  1. The broker reports not ready, so that it receives no new traffic.
//  2. The server drains. It rejects new connections, streams, publishes and subscriptions,
//     and responds to every accepted publish.
//  3. A cluster member transfers its leaderships. It continues to respond to peers until
//     its subscribers have left.
//  4. Shards close. Subscriptions receive the committed records and are then reset, so that
//     clients resume elsewhere.
//  5. Connections close, feeders finish, and logs are flushed and closed.
//  6. The HTTP servers stop. They run until this point so that the shutdown can be
//     observed.
//  7. The data directory lock is released.
//
// # Concurrency
//
// Broker is safe for concurrent use. The package's goroutines remove deleted streams, serve
// HTTP, collect host information, reconcile with the catalog and watch for failures.
// Shutdown waits for them, but abandons the host information collector after one second if
// a disk hangs.
package broker
