// Package multiplex encodes the frames of a multiplexed request stream, which carries many
// shard requests at a time and their responses in any order. The messages are those of package
// wire, encoded as CBOR. The layout is in docs/internals/formats/multiplex.md.
//
// Decoded messages never alias their input. All functions except the methods of [Decoder] are safe for concurrent use.
package multiplex
