// Package logpage encodes a run of log records independently of any segment.
//
// Backups store this encoding, and the admin API and Raft import entries carry it. It has no
// checksum or version of its own: each container provides them. See docs/internals/formats/backup.md.
package logpage
