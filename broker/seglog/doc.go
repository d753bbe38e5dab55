// Package seglog implements a segmented on-disk log with appends, reads by offset and
// removal of the oldest segments.
//
// A single owner appends records that it has already ordered and batched, and is notified
// when they are committed. The package is independent of streams, subscriptions and
// replication. A log can use a shared write-ahead log through a [Journal]. The format is in
// docs/internals/formats/seglog.md.
//
// # Invariants
//
//   - Offsets are contiguous, including across segments. A read never skips a record.
//   - Under FsyncAlways, records reported through Config.Committed survive power loss and
//     are never truncated by Open. An invalid tail is a torn write only if there is no
//     evidence that it was durable. Otherwise it is a *CorruptionError and nothing is
//     deleted.
//   - A segment is complete and flushed before its successor gets its file name, so a crash
//     cannot explain corruption in any segment but the last.
//   - Every record stores how far the segments were durable when it was written. Together
//     with the clean-shutdown marker, this distinguishes a torn tail from corruption.
//   - Journal records that follow the segments without a gap count as flushed: Open
//     restores them if the segment lost them. The journal is not used to repair corruption.
//   - After a failed flush, nothing is committed until the log is reopened. Open then
//     rewrites the data that was not known to be durable.
//   - Readers never wait for an append or a flush. Apart from their own reads, they wait
//     only for a segment file to open and for a closed segment's index to be loaded or
//     rebuilt.
//   - An idle log never flushes.
//
// # Concurrency
//
// Only the owner calls Append, from one goroutine at a time. The flusher goroutine calls
// Config.Committed. A Cursor is not safe for concurrent use; everything else is. A busy log
// has two goroutines, plus one during a flush in interval mode, and an idle log has none.
// Close waits for them.
package seglog
