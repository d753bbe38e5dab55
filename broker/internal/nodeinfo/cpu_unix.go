//go:build linux || darwin || freebsd

package nodeinfo

import (
	"time"

	"golang.org/x/sys/unix"
)

// cpuTime is what this process has used, in all of its threads.
func cpuTime() time.Duration {
	var u unix.Rusage
	if unix.Getrusage(unix.RUSAGE_SELF, &u) != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
