package kafka

import (
	"errors"
	"os"
	"syscall"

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

// setCork makes a socket hold back partial segments (1), or sends them (0). It fails only on a closed socket.
func setCork(socket syscall.RawConn, value int) {
	_ = socket.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_CORK, value) })
}

// sendFile sends part of a file until the socket's write deadline, and returns the bytes sent before any error. Unlike
// io.Copy, it does not use the file's position, and does not keep the file open while the socket is full.
func sendFile(socket syscall.RawConn, file *os.File, offset int64, size int) (sent int) {
	source, err := file.SyscallConn()
	if err != nil {
		return 0
	}
	_ = socket.Write(func(to uintptr) (done bool) {
		var err error
		_ = source.Control(func(from uintptr) {
			for n := 1; n > 0 && sent < size; sent += max(n, 0) {
				n, err = unix.Sendfile(int(to), int(from), &offset, size-sent)
			}
		})
		return !errors.Is(err, unix.EAGAIN)
	})
	return sent
}
