// Package mirror copies streams to standby streams in another cluster, and promotes them.
//
// It stores nothing: each step starts from the two catalogs and the end of the standby's log. Brokers reject requests
// with an outdated mirror epoch and compare overlapping records, so stale and duplicate processes are harmless.
//
// Invariants:
//   - A page is imported only after the standby has the shard layout with which its records were written.
//   - Only a conflict between the logs stops a standby permanently. Conflicts between the catalogs are recomputed on
//     each pass, because a listing can be stale or come from the wrong cluster.
//   - A page's message IDs are stored before the page, unless a broker rejects them.
//   - Buffered records and connections are limited by constants in limits.go.
//   - A group's position is stored only after the records that all mirrored streams had when it was read.
//   - A planned promotion or a drill opens a stream only after the target has the revocations that the source shows.
//   - A failed switch is undone only by an abort, which the target stores first, so it never leaves two writers.
//   - Only a resync, which also ends a drill, deletes a stream.
//   - Run makes a stream read-only only if the other stream stores that a failover has replaced it.
//
// decide.go, cut.go and lag.go contain the decisions, as pure functions. Run owns a goroutine for each stream, which owns those
// of its shards. The methods of Mirror are safe for concurrent use, and return only after their goroutines have ended.
package mirror
