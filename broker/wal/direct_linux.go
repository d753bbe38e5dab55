package wal

import "golang.org/x/sys/unix"

// openDirect is the flag that opens a file for direct I/O.
const openDirect = unix.O_DIRECT

// supportsDirect reports whether dir is on a file system that keeps direct and buffered access to a block coherent.
func supportsDirect(dir string) bool {
	var stat unix.Statfs_t
	return unix.Statfs(dir, &stat) == nil && (stat.Type == unix.EXT4_SUPER_MAGIC || stat.Type == unix.XFS_SUPER_MAGIC)
}
