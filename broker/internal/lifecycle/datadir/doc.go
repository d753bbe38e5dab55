// Package datadir manages a broker's data directory: its layout, lock, identity, marker
// files, quarantine and reserved space.
//
//	lock                  held by the running broker
//	catalog.json          stream catalog of a standalone broker
//	clock.json            last known time
//	inventory/            list of the shard logs, used to detect missing files
//	wal/                  write-ahead log shared by all shards and Raft groups
//	instance              identity of this directory; without it the broker is a new instance
//	cluster.json          cluster id and last known peer addresses
//	removed/<instance>/   quarantined data of a broker that was removed or replaced, and rejoined
//	raft/<group>/         Raft terms, votes and snapshots
//	quic-reset.key        stateless reset key, so that clients detect a restart immediately
//	reserve               disk space held back for a full disk; contains no data
//	tls/                  self-signed certificate
//	dev/                  key, token and context file for development mode
//	streams/<tenant>/<namespace>/<stream>/<incarnation>/<shard>/   shard log
//
// The write-ahead log can hold acknowledged records that are not yet durable in the shard logs.
//
// A stream's directory is removed only after the stream's deletion is recorded: by a tombstone in a cluster's catalog,
// or by [DeletedMarker] on a standalone broker. A shard's directory is also removed once the shard has
// moved to another broker. Other data unknown to the catalog is reported and left in place.
package datadir
