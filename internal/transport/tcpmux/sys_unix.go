//go:build linux || darwin

package tcpmux

import (
	"math"

	"golang.org/x/sys/unix"
)

// OpenFileLimit returns the number of file descriptors that the process may open. Each connection uses one.
func OpenFileLimit() int {
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) != nil {
		return math.MaxInt32
	}
	return int(min(limit.Cur, math.MaxInt32))
}
