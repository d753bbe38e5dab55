// Package logpage encodes a run of log records independently of any segment.
//
// Backups and state logs store this encoding, and the admin API and replication messages carry it. It has no checksum
// or version of its own: each container provides them. See docs/internals/formats/backup.md.
//
// Copy is the loop with which replicas and moving shards copy the pages of another broker's log.
package logpage
