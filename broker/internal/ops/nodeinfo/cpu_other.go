//go:build !linux && !darwin && !freebsd

package nodeinfo

import "time"

// cpuTime returns 0, because this platform does not report CPU time.
func cpuTime() time.Duration { return 0 }
