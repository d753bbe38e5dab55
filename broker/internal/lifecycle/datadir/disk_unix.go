//go:build linux || darwin || freebsd

package datadir

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// Usage returns the size of a directory's file system and the space available to this process.
func Usage(dir string) (total, free int64, err error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return 0, 0, fmt.Errorf("read disk usage of %s: %w", dir, err)
	}
	size := blockSize(&st)
	return int64(st.Blocks) * size, int64(st.Bavail) * size, nil
}
