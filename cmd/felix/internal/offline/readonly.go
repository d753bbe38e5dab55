package offline

import (
	"io/fs"
	"os"
	"syscall"

	"felix.dev/felix/broker/vfs"
)

// readOnlyFS behaves like a read-only mount, so that log recovery postpones its repairs.
type readOnly struct{ vfs.FS }

func (r readOnly) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	if flag != os.O_RDONLY {
		return nil, syscall.EROFS
	}
	return r.FS.OpenFile(name, flag, perm)
}

func (readOnly) Rename(string, string) error        { return syscall.EROFS }
func (readOnly) Remove(string) error                { return syscall.EROFS }
func (readOnly) MkdirAll(string, fs.FileMode) error { return syscall.EROFS }
func (readOnly) Link(string, string) error          { return syscall.EROFS }
func (readOnly) SyncDir(string) error               { return nil }
