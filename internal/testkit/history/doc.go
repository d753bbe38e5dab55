// Package history records what publishers and subscribers observe and checks it against the delivery guarantees.
//
// The package injects no faults, and only [Cache] generates load. Test clients report to a [Recorder], and [Check] returns each
// [Violation] in the resulting [History]. The checks use only wire offsets, including those of control records.
//
// # Invariants
//
//   - An acknowledged record is in the final log at its acknowledged offset, unless the stream may lose records.
//   - Acknowledgements, deliveries and final reads through any broker agree on the record at each offset. A record has
//     one offset, unless its source allows duplicates.
//   - A rejected record is never stored. A record with no response or an unknown outcome is stored at most once.
//   - Every stored record was published, and none is observed before its publish began.
//   - A source's records are stored in publish order, unless the source allows reordering.
//   - A subscriber receives each offset once and in order. Every omitted offset is reported as skipped or as a gap.
//   - A record follows all records acknowledged or delivered before its publish began. A subscription at the latest
//     offset starts after all previously acknowledged records. An O(n log n) check covers the whole history, and
//     porcupine checks part of it for linearizability.
//
// # Concurrency
//
// A Recorder is safe for concurrent use. The checks start no goroutines except those that porcupine starts and waits
// for.
package history
