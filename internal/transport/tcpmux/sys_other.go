//go:build !linux && !darwin

package tcpmux

import "math"

// OpenFileLimit returns math.MaxInt32, because the limit is unknown on this platform.
func OpenFileLimit() int { return math.MaxInt32 }
