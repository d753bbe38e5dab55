// Package audit writes one log line for each management operation: its author, its object and its result.
//
// # Invariants
//
//   - An audit line is an ordinary record of level Info with the attribute audit=true. Its context carries a mark, by
//     which a rate limit or a level filter can exempt it.
//   - A rejected request has no mark, because a caller without permissions must not be able to fill the log.
//   - Every value is escaped and has a limited length. The attribute names are constant.
//
// # Concurrency
//
// An Entry belongs to one goroutine. The package has no mutable state.
package audit
