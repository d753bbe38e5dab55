// Package lineage identifies the history of a Raft log and compares two histories.
//
// Raft identifies an entry by its index and term. That fails after volumes are rolled back,
// because the restored servers elect leaders for terms that were already used. Each leader
// therefore tags its term with a random ID. A leader writes one sequence of entries in its
// term, so two logs that have the same tagged term at an index are equal up to that index.
//
// The package is pure: it has no clock, storage or goroutines. Package quorum stores and
// exchanges histories. docs/internals/divergence.md describes the protocol.
package lineage
