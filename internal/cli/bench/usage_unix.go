//go:build unix

package bench

import "golang.org/x/sys/unix"

// ownContextSwitches returns this process's number of voluntary and involuntary context switches.
func ownContextSwitches() int64 {
	var ru unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &ru); err != nil {
		return 0
	}
	return ru.Nvcsw + ru.Nivcsw
}
