// Package batchzip implements the compressed batch: records in Kafka's format and compression, behind a plain header.
// Brokers forward, replicate and store it unchanged. See docs/internals/formats/compressed-batch.md.
//
// Expanding a batch restores the exact bytes of the wire.Records that it was built from, so checksums and digests do not
// depend on the form in which a replica stores a batch. All functions are safe for concurrent use.
package batchzip
