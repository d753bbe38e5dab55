// Package inventory records which shard logs a data directory should contain.
//
// The catalog cannot distinguish a log that was removed from one that was not created yet. An
// inventory entry is written after its log exists and removed before the log is deleted, so a lost
// or stale entry only weakens the check. The broker and felix inspect share Log.Check.
package inventory
