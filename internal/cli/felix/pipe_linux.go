package felix

import (
	"os"

	"golang.org/x/sys/unix"
)

// shrinkPipe reduces the buffer of a pipe to one page. The default of 64 KiB holds thousands of lines, which become
// outdated while they wait for a slow reader.
func shrinkPipe(f *os.File) {
	if conn, err := f.SyscallConn(); err == nil {
		// The call fails harmlessly if f is not a pipe, or if the pipe already contains more.
		_ = conn.Control(func(fd uintptr) { _, _ = unix.FcntlInt(fd, unix.F_SETPIPE_SZ, os.Getpagesize()) })
	}
}
