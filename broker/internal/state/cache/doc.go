// Package cache implements caches and counters on a shard's state tables.
//
// A [Write] is a command of a deterministic state machine. Each put or delete also appends a wire.CacheChange to the
// shard's log, which watches read as subscriptions. The tables do not depend on the log, so retention can trim the log
// by size without losing keys. A [Manager] does the leader's periodic work. See docs/internals/formats/cache.md.
package cache
