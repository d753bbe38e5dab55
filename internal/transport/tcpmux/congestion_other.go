//go:build !linux

package tcpmux

// preferBBR does nothing on this platform.
func preferBBR(any) {}
