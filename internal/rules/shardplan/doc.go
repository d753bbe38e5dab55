// Package shardplan decides which shards hold a key's records, and in which order a reader must visit them. It is pure:
// readers and publishers supply a [Layout] and act on the results. See docs/internals/epochs.md.
package shardplan
