// Package raft is the backend of Quorum streams. Their shards belong to Raft groups, so
// only a group's leader acts on a catalog change: it proposes the change, and every replica
// applies it from the group's log.
//
// A new leader requeues the group's streams, because its predecessor may have left changes unfinished. [Backend.Run]
// requeues them, and also drops the shards of deleted streams.
package raft
