//go:build !linux && !darwin

package wallclock

import "time"

// hostSlept returns 0, so on this platform a suspension that the monotonic clock omits counts as a jump.
func hostSlept() time.Duration { return 0 }
