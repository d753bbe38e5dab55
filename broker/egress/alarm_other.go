//go:build !linux

package egress

import "time"

// alarm does nothing on this platform, which relies on the precision of the runtime's timers.
type alarm struct{}

func (*alarm) set(time.Duration) {}
func (*alarm) close()            {}
