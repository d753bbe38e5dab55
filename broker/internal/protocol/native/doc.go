// Package native implements the Felix wire protocol on QUIC and TCP streams. It decodes frames, calls package service
// and encodes the results. Package server accepts the connections and streams.
//
// # Invariants
//
//   - An unauthenticated stream buffers one frame of at most 64 KiB.
//   - A declared frame length reserves 8 KiB before the payload arrives, and then at most eight times the bytes
//     received. A connection's publish memory is limited regardless of declared lengths.
//   - A stream that is waiting for its client to finish a frame or read responses holds no resource that other streams
//     or connections wait for, except a frame of at most 64 KiB. A stream whose responses are not read is closed.
//   - An acked publish or a shard request receives exactly one response. An unacked publish receives none.
//   - A flag, code or field is sent only if the client offered support for it on that stream.
//   - A response is passed to the transport before its stream is closed.
//   - A subscription's hello is the first frame on its event stream, and "subscribed" is written before its first event.
//
// # Concurrency
//
// Each stream has one goroutine that reads it. The committing goroutine only queues acknowledgements. A separate
// goroutine writes them and exits when the queue is empty, so a client cannot block a commit. A multiplexed stream runs
// each request that may block on a worker goroutine, and waits for its workers.
package native
