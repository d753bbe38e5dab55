//go:build darwin || (linux && race)

package rawio

import "syscall"

// Use ordinary system calls on macOS, which has no raw ones, and with the race detector, which needs them to see that a
// write happens before the peer's read.

func sysRead(fd uintptr, p []byte) (int, error)  { return syscall.Read(int(fd), p) }
func sysWrite(fd uintptr, p []byte) (int, error) { return syscall.Write(int(fd), p) }
