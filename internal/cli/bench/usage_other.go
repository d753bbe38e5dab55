//go:build !unix

package bench

// ownCPU returns zeros on this platform.
func ownCPU() (cpu float64, switches int64) { return 0, 0 }
