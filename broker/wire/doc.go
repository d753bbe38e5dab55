// Package wire implements the client wire protocol: frames, binary bodies, JSON messages,
// error codes and the shard hash. The layout is in docs/reference/wire-protocol.md.
//
// The package has no I/O, clock or goroutines. Package frameio reads frames from a stream.
// The caller must send a flag or message only to peers that offered support for it.
//
// # Invariants
//
//   - Decoders validate every count and length against the available bytes before using it,
//     and never allocate for bytes that were not received.
//   - [DecodePublish], [DecodeEvents], [ParseRecords] and the Peek functions do not
//     allocate; their results alias the input. [DecodeAck] and [DecodeMessage] copy.
//   - A flag that is unknown or invalid for its frame is rejected, never ignored.
//   - A record region ([Records].Bytes) has the same encoding in publish and event frames,
//     so the broker never re-encodes a batch.
//
// All functions are safe for concurrent use. Values are plain data and are not
// synchronized.
package wire
