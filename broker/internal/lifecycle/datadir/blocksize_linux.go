package datadir

import (
	"cmp"

	"golang.org/x/sys/unix"
)

// blockSize returns the unit of the block counts. On Linux, Bsize is the preferred transfer size, which can be larger.
func blockSize(st *unix.Statfs_t) int64 {
	return int64(cmp.Or(st.Frsize, st.Bsize)) //nolint:unconvert // 32 bits on some systems
}
