//go:build !linux && !darwin && !freebsd

package cputime

import "time"

// Used returns 0, because this platform does not report CPU time.
func Used() time.Duration { return 0 }
