//go:build linux || darwin

package wallclock

import (
	"time"

	"golang.org/x/sys/unix"
)

// hostSlept returns the time for which the host has been suspended since it booted, or 0 if that is unknown.
func hostSlept() time.Duration {
	var total, awake unix.Timespec
	// Read the clock that includes sleep first, so that a delay between the two calls is not counted as sleep.
	if unix.ClockGettime(clockWithSleep, &total) != nil || unix.ClockGettime(clockWithoutSleep, &awake) != nil {
		return 0
	}
	return time.Duration(total.Nano() - awake.Nano())
}
