// Package hooks defines what only a simulation changes or observes in a broker.
//
// [Overrides] lowers storage limits, so that snapshots, compaction and catch-up begin after kilobytes instead of megabytes.
// A [RaftObserver] receives the steps of Raft replicas, to check their invariants and to aim faults.
package hooks
