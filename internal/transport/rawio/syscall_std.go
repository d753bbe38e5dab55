//go:build darwin || (linux && race)

package rawio

import "syscall"

// These are ordinary system calls. macOS has no raw system calls, and the race detector needs ordinary ones to see that
// a write happens before the peer's read.

func sysRead(fd uintptr, p []byte) (int, error)  { return syscall.Read(int(fd), p) }
func sysWrite(fd uintptr, p []byte) (int, error) { return syscall.Write(int(fd), p) }
