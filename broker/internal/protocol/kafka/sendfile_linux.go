package kafka

import (
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

func createMemoryFile() (*os.File, error) {
	const name = "felix-kafka-batches"
	fd, err := unix.MemfdCreate(name, unix.MFD_CLOEXEC)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), name), nil
}

// The calls below do not block, so they bypass the Go scheduler, as package rawio does.

// setCork makes a socket hold back partial segments (1), or sends them (0). It fails only on a closed socket.
func setCork(socket syscall.RawConn, value int32) {
	_ = socket.Control(func(fd uintptr) {
		_, _, _ = unix.RawSyscall6(unix.SYS_SETSOCKOPT, fd, unix.IPPROTO_TCP, unix.TCP_CORK, uintptr(unsafe.Pointer(&value)), unsafe.Sizeof(value), 0) //nolint:gosec // system call argument
	})
}

// sendFile sends part of a file until the socket's write deadline, and returns the bytes sent before any error. Unlike
// io.Copy, it does not use the file's position, and does not keep the file open while the socket is full.
func sendFile(socket syscall.RawConn, file *os.File, offset int64, size int) (sent int) {
	source, err := file.SyscallConn()
	if err != nil {
		return 0
	}
	_ = socket.Write(func(to uintptr) (done bool) {
		var errno syscall.Errno
		_ = source.Control(func(from uintptr) {
			for n := uintptr(1); int(n) > 0 && sent < size; sent += max(int(n), 0) {
				at := int(offset) + sent
				n, _, errno = unix.RawSyscall6(unix.SYS_SENDFILE, to, from, uintptr(unsafe.Pointer(&at)), uintptr(size-sent), 0, 0) //nolint:gosec // system call argument
			}
		})
		return errno != unix.EAGAIN
	})
	return sent
}
