package datadir

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"

	"felix.dev/felix/broker/vfs"
)

func fallocate(f vfs.File, offset, length int64) error {
	file, ok := f.(interface{ Fd() uintptr })
	if !ok {
		return errors.ErrUnsupported
	}
	for {
		if err := unix.Fallocate(int(file.Fd()), 0, offset, length); !errors.Is(err, unix.EINTR) {
			return os.NewSyscallError("fallocate", err)
		}
	}
}
