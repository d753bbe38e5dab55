//go:build linux && !race

package rawio

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// Unlike read and write, the socket calls skip the file system's permission and notification checks, which cost cache
// misses on a socket that is rarely used.

func sysRead(fd uintptr, p []byte) (int, error)  { return rawCall(unix.SYS_RECVFROM, fd, p) }
func sysWrite(fd uintptr, p []byte) (int, error) { return rawCall(unix.SYS_SENDTO, fd, p) }

// rawCall makes a system call without notifying the Go scheduler, which is safe on a non-blocking socket. An ordinary
// call wakes the runtime's sysmon thread, which hands the processor to another thread during a long write.
func rawCall(trap, fd uintptr, p []byte) (int, error) {
	n, _, errno := unix.RawSyscall6(trap, fd, uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)), 0, 0, 0) //nolint:gosec // system call argument
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}
