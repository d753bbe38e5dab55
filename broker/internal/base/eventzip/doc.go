// Package eventzip compresses Server-Sent Events with DEFLATE, once for all responses that send the same events.
//
// A DEFLATE stream is a sequence of blocks. Blocks that refer to no earlier data, and that end on a byte boundary, can
// be copied into any stream. [Cache.Append] returns such blocks for one write of a response. Package httpapi sends them in a
// gzip body or in a WebSocket message, so a connection needs no compressor.
//
// The cache is keyed by the text itself. It therefore serves live batches, history and table loads alike, and cannot
// return another text than the caller's. [idTemplate] explains how responses share blocks although their event ids differ.
//
// # Invariants
//
//   - The blocks of a text depend on that text alone. No other write, stream or subscriber affects their size.
//   - The blocks end with a sync marker, at which every decoder releases the text. No block is final.
//   - Entries and compressors are charged to the memory budget, and are freed when the cache is idle.
//
// # Concurrency
//
// A Cache is safe for concurrent use. Append waits only for other calls' compression, and never for I/O.
package eventzip
