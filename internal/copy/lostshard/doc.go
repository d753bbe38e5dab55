// Package lostshard finds the lost shards in a stream's description, and warns about changes after which they cannot
// return. A Durable shard is lost while its only copy is on a volume that has left the cluster.
//
// The package is pure, and safe for concurrent use.
package lostshard
