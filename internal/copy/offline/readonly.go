package offline

import (
	"io/fs"
	"os"
	"syscall"

	"felix.dev/felix/broker/vfs"
)

// readOnlyFS behaves like a read-only mount, so that log recovery postpones its repairs.
type readOnlyFS struct{ vfs.FS }

func (r readOnlyFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	if flag != os.O_RDONLY {
		return nil, syscall.EROFS
	}
	return r.FS.OpenFile(name, flag, perm)
}

func (readOnlyFS) Rename(string, string) error        { return syscall.EROFS }
func (readOnlyFS) Remove(string) error                { return syscall.EROFS }
func (readOnlyFS) MkdirAll(string, fs.FileMode) error { return syscall.EROFS }
func (readOnlyFS) Link(string, string) error          { return syscall.EROFS }
func (readOnlyFS) SyncDir(string) error               { return nil }
