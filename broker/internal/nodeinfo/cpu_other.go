//go:build !linux && !darwin && !freebsd

package nodeinfo

import "time"

// cpuTime is not known here.
func cpuTime() time.Duration { return 0 }
