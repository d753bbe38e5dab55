// Package broker starts a [Broker] from a [Config], wiring together everything from the
// catalog to the QUIC listener, and shuts it down in order.
//
// Subpackages accept client connections (server), serve requests (internal/protocol/native, internal/service, admin), order
// records (stream) and store them (seglog). None of them imports this package.
//
// The configuration selects one of three modes: standalone broker, cluster member or relay.
// A mode supplies a metadata store and backends to the reconciler in internal/lifecycle/registry, which
// implements the stream lifecycle for all three. docs/internals/architecture.md describes the
// packages, and internal/lifecycle/datadir the data directory.
//
// # Shutdown
//
//  1. The broker reports not ready, so that it receives no new traffic. If many subscribers can use another
//     broker, it stops accepting connections, transfers its leaderships and moves those subscribers gradually.
//  2. The server drains. It rejects new connections, streams, publishes and subscriptions,
//     and responds to every accepted publish.
//  3. Unreplicated shards close. Their subscriptions receive the committed records and are
//     then reset, so that clients resume elsewhere.
//  4. A cluster member transfers its leaderships and closes its replicated shards. It
//     continues to respond to peers until its subscribers have left.
//  5. Connections close, feeders finish, and logs are flushed and closed.
//  6. The HTTP servers stop. They run until this point so that the shutdown can be
//     observed.
//  7. The data directory lock is released.
//
// # Concurrency
//
// Broker is safe for concurrent use. Its goroutines serve HTTP, run the clock, refill the disk reserve, collect host
// information, reconcile with the catalog and watch for failures. Shutdown waits for them, but abandons the clock and
// the host information collector after one second each if a disk hangs.
package broker
