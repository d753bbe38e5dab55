//go:build linux || darwin || freebsd

package broker

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// diskSpace is how large the file system of a directory is, and how much of it this
// process can still take.
func diskSpace(dir string) (total, free int64, err error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return 0, 0, fmt.Errorf("read disk usage of %s: %w", dir, err)
	}
	size := int64(st.Bsize) //nolint:unconvert // 32 bits on some systems
	return int64(st.Blocks) * size, int64(st.Bavail) * size, nil
}
