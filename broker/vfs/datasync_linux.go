package vfs

import (
	"errors"
	"fmt"
	"os"
	"syscall"
)

// datasync calls fdatasync, which unlike fsync skips the file's timestamps. Syncing a preallocated file then
// needs no commit of the file system's journal.
func datasync(f *os.File) error {
	raw, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var syncErr error
	err = raw.Control(func(fd uintptr) {
		for {
			syncErr = syscall.Fdatasync(int(fd))
			if !errors.Is(syncErr, syscall.EINTR) {
				return
			}
		}
	})
	if err != nil { // Control fails only if the file is closed
		return &os.PathError{Op: "fdatasync", Path: f.Name(), Err: fmt.Errorf("%w: %w", os.ErrClosed, err)}
	}
	if syncErr != nil {
		return &os.PathError{Op: "fdatasync", Path: f.Name(), Err: syncErr}
	}
	return nil
}
