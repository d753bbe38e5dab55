package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"felix.dev/felix/broker/vfs"
)

// ErrLocked reports that another process holds the lock.
var ErrLocked = errors.New("the data directory is in use by another broker")

// Lock grants exclusive use of a data directory. The operating system releases it when the process exits.
type Lock struct{ f *os.File }

// Acquire creates the data directory if necessary and locks it. It returns ErrLocked if another process holds the lock.
// A file system other than vfs.OS is simulated, belongs to one broker and is not locked.
func Acquire(fsys vfs.FS, dir string) (*Lock, error) {
	if err := vfs.MkdirAllSync(fsys, dir, dirPerm); err != nil {
		return nil, fmt.Errorf("broker: data directory: %w", err)
	}
	if fsys != vfs.OS {
		return &Lock{}, nil
	}
	path := filepath.Join(dir, LockFile)
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("broker: data directory: %w", err)
	}
	if err := lockFile(f); err != nil {
		return nil, errors.Join(fmt.Errorf("broker: %s: %w", path, err), f.Close())
	}
	// The process id only helps operators, so errors in writing it are ignored.
	if f.Truncate(0) == nil {
		_, _ = f.WriteString(strconv.Itoa(os.Getpid()) + "\n")
	}
	return &Lock{f}, nil
}

// Release unlocks the directory.
func (l *Lock) Release() error {
	if l.f == nil {
		return nil
	}
	return l.f.Close()
}
