// Package httpapi implements the HTTP data API: publishing, page reads, caches and Server-Sent Events.
//
// It parses requests and formats responses. Package service applies the tokens, permissions and limits.
//
// A WebSocket carries the same requests. Each passes through the same routes, with a socketCall as its ResponseWriter.
//
// # Invariants
//
//   - A record's event is encoded once for all subscribers and ends with the shard's next offset and the stream's tag
//     as its id. A response that covers several shards adds the other shards' offsets while it copies the event.
//   - A response has records of one incarnation of its stream.
//   - Events are written whole, one at a time, so every id describes exactly the records before it.
//   - With latest_per_key, no event id passes missed changes until a "reset" event has been written.
//   - An EventSource never receives an error status for a retryable error, because it would stop reconnecting.
//   - A compressed write has only that write in its window, and a response has no compressor. See package eventzip.
//   - URLs and headers are not logged, because they contain tokens.
//
// # Concurrency
//
// An event stream has one goroutine, which waits for the response to end and then for its feeders. [Listener] lets an
// event stream hijack its HTTP/1 connection. That frees the buffers of net/http and lets an egress lane write without
// waking a feeder. An idle WebSocket and its subscriptions have no goroutine.
package httpapi
