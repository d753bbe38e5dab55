// Package shardstate defines the state that a shard stores beside its records.
//
// A [State] is an immutable set of ordered key-value tables. A [Machine] is a deterministic
// function that executes one command in a transaction: it reads and changes the tables, and can
// append records atomically with those changes. Machines have no memory of their own, so logging,
// snapshots, replication, verification and backups need no knowledge of them.
//
// A [Store] orders commands and makes them durable. See docs/internals/state.md.
package shardstate
