// Package server implements the broker's client endpoint: the QUIC and TCP listeners, their
// connections, and a session for each stream that a client opens.
//
// The server stores no records or catalog. It looks up shards in a [Directory], verifies
// tokens with an [Authenticator] and delivers subscriptions through package egress.
//
// # Invariants
//
//   - An unauthenticated stream buffers one frame of at most 64 KiB. At most 16 such
//     streams per connection are read at a time, and a connection that opens hundreds is
//     closed.
//   - A declared frame length reserves 8 KiB before the payload arrives, and then at most
//     eight times the bytes received. A connection's publish memory is limited regardless
//     of declared lengths.
//   - A stream that is waiting for its client to finish a frame or read responses holds no
//     resource that other streams or connections wait for, except a frame of at most 64
//     KiB. A stream whose responses are not read is closed.
//   - An acked publish receives exactly one response. An unacked publish receives none,
//     even if it is rejected.
//   - A flag, code or field is sent only if the client offered support for it on that
//     stream.
//   - A response is passed to the transport before its stream is closed.
//   - A subscription's hello is the first frame on its event stream, and "subscribed" is
//     written before its first event.
//   - An external authorizer is called on subscribe, on a session's first publish to a
//     stream, and in the background when a cached grant expires. Later publishes never call
//     it. Active clients continue while the authorizer is unavailable.
//   - A shard request receives exactly one response. It is routed again only if it had no
//     effect or is safe to repeat.
//   - Locks are leaves, except as listed in docs/internals/locks.md: for example, budget.mu
//     is acquired under connection.mu.
//
// # Concurrency
//
// A connection has two accept loops over QUIC or one read loop over TCP, and one
// goroutine per open stream. The committing goroutine only queues acknowledgements. A
// separate goroutine writes them and exits when the queue is empty, so a client cannot
// block a commit. A multiplexed stream runs each request that may block on a worker
// goroutine, and waits for its workers. Package egress owns the subscription feeders.
package server
