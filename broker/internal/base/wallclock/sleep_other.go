//go:build !linux && !darwin

package wallclock

import "time"

// hostSlept returns 0, because this platform does not report suspended time. A suspension may look like a clock jump.
func hostSlept() time.Duration { return 0 }
