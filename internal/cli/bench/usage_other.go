//go:build !unix

package bench

// ownContextSwitches returns 0 on this platform.
func ownContextSwitches() int64 { return 0 }
