// Package local is the backend of Memory and Durable streams, whose shards each have one
// owner. A standalone broker owns every shard. A cluster member owns those assigned to its instance.
//
// A memory shard assigns only offsets that the catalog has reserved for it. A durable shard
// commits through its journal in the shared write-ahead log.
package local
