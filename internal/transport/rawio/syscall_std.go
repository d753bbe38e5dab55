//go:build darwin || (linux && race)

package rawio

import "syscall"

// macOS has no raw system calls, and the race detector must see that a write precedes the peer's read.

func sysRead(fd uintptr, p []byte) (int, error)  { return syscall.Read(int(fd), p) }
func sysWrite(fd uintptr, p []byte) (int, error) { return syscall.Write(int(fd), p) }
