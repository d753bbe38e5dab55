// Package framezip compresses event frames with Zstandard, for peers that negotiated wire.FeatureHiCompression.
//
// Each frame is compressed independently, so all subscribers can share the result regardless of where they started. The
// format is described in docs/reference/wire-protocol.md.
package framezip
