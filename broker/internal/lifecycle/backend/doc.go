// Package backend defines how the reconciler drives the storage of a stream. It also contains the shard settings, log
// health tracking and problem reports that the implementations share.
//
// The implementations are in the subpackages local (Memory and Durable), raft (Quorum),
// postgres and relay. Every broker opens a [Stream] for every stream that it knows, even
// if it stores none of the shards. State that belongs to one open shard goes into [Shard].
package backend
