// Package sizelimit decides how a stream's size limit is divided among its shards.
//
// Shards start with equal shares. A change that reduces the share, such as adding shards, would make a large shard
// discard records although the stream is within its limit. Such a stream gets a higher limit for each shard instead,
// catalog.StreamSpec.ShardBytes, which is lowered whenever the shards together exceed the stream's limit.
//
// # Invariants
//
//   - A lowered limit removes no more than the bytes by which the stream exceeds its size limit.
//   - A shard's limit is never below the equal share.
//
// All functions are pure.
package sizelimit
