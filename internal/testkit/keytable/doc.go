// Package keytable writes keys and tombstones to a stream with one shard, and checks that replaying the stream, or a
// copy of it, yields the same table. A Table is not safe for concurrent use.
package keytable
