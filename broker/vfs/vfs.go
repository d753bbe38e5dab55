package vfs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// FS is the file system interface of the broker's storage. Names are paths as in package filepath, and flags
// are those of package os.
type FS interface {
	OpenFile(name string, flag int, perm fs.FileMode) (File, error)
	Rename(oldName, newName string) error
	Remove(name string) error
	MkdirAll(name string, perm fs.FileMode) error
	// ReadDir lists a directory, sorted by name.
	ReadDir(name string) ([]fs.DirEntry, error)
	Stat(name string) (fs.FileInfo, error)
	// SyncDir makes the names inside a directory durable.
	SyncDir(name string) error
	// Link creates newName as a hard link to oldName.
	Link(oldName, newName string) error
}

// File is an open file. It is safe for concurrent use, but concurrent writes must not overlap.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	// Datasync makes the file's contents and size durable.
	Datasync() error
	Truncate(size int64) error
	Size() (int64, error)
	// Name returns the name with which the file was opened, even after a rename.
	Name() string
}

// TempSuffix is the suffix of the temporary files that WriteFileAtomic renames into place. The owner of a
// directory may remove such files at start-up.
const TempSuffix = ".tmp"

// ReadFile returns the contents of the named file.
func ReadFile(fsys FS, name string) ([]byte, error) {
	f, err := fsys.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // a close error on a read-only file loses nothing
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	b := make([]byte, size)
	n, err := f.ReadAt(b, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return b[:n], nil
}

// WriteFileAtomic replaces the named file with data. A crash at any point leaves either the complete old
// contents or the complete new contents. When it returns nil, the contents and the name are durable.
//
// Callers must serialize writes to the same name.
func WriteFileAtomic(fsys FS, name string, data []byte, perm fs.FileMode) error {
	if err := WriteFileSynced(fsys, name, data, perm); err != nil {
		return err
	}
	return fsys.SyncDir(filepath.Dir(name))
}

// WriteFileSynced is WriteFileAtomic without the directory sync. The replacement is atomic, but becomes
// durable only with the next SyncDir, so a caller can replace several files and sync their directory once.
func WriteFileSynced(fsys FS, name string, data []byte, perm fs.FileMode) error {
	return replaceFile(fsys, name, data, perm, true)
}

// WriteFileUnsynced replaces the named file without syncing. The replacement is atomic unless the host
// crashes, which can lose or tear the file. Use it only for files that can be rebuilt.
func WriteFileUnsynced(fsys FS, name string, data []byte, perm fs.FileMode) error {
	return replaceFile(fsys, name, data, perm, false)
}

func replaceFile(fsys FS, name string, data []byte, perm fs.FileMode, sync bool) error {
	tmp := name + TempSuffix
	if err := writeTemp(fsys, tmp, data, perm, sync); err != nil {
		_ = fsys.Remove(tmp) // best effort; the directory's owner also removes temporary files at start-up
		return err
	}
	if err := fsys.Rename(tmp, name); err != nil {
		_ = fsys.Remove(tmp)
		return err
	}
	return nil
}

func writeTemp(fsys FS, tmp string, data []byte, perm fs.FileMode, sync bool) error {
	f, err := fsys.OpenFile(tmp, os.O_RDWR|os.O_CREATE|os.O_TRUNC, perm)
	if err != nil {
		return err
	}
	if _, err := f.WriteAt(data, 0); err != nil {
		return errors.Join(err, f.Close())
	}
	if sync {
		if err := f.Datasync(); err != nil {
			return errors.Join(err, f.Close())
		}
	}
	return f.Close()
}

// MkdirAllSync creates a directory and its missing parents, and makes their names durable. It also syncs the
// directories that already exist, because their creator may have crashed or failed before syncing them. It stops at an
// existing directory whose parent it cannot sync, such as a parent of mode 0711, but fails if dir's parent is read-only.
func MkdirAllSync(fsys FS, dir string, perm fs.FileMode) error {
	dir = filepath.Clean(dir)
	created := 0 // number of trailing path elements that do not exist yet
	for d := dir; ; d = filepath.Dir(d) {
		info, err := fsys.Stat(d)
		if err == nil && !info.IsDir() {
			return &fs.PathError{Op: "mkdir", Path: d, Err: fmt.Errorf("%w and is not a directory", fs.ErrExist)}
		}
		if err == nil {
			break
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		created++
		if filepath.Dir(d) == d {
			break
		}
	}
	if created > 0 {
		if err := fsys.MkdirAll(dir, perm); err != nil {
			return err
		}
	}
	for d := dir; filepath.Dir(d) != d; d = filepath.Dir(d) {
		err := fsys.SyncDir(filepath.Dir(d))
		if created <= 0 && isUnsyncable(err) && (d != dir || !IsReadOnly(err)) {
			break
		}
		if err != nil {
			return err
		}
		created--
	}
	return nil
}

// isUnsyncable reports whether a SyncDir error means that this process cannot sync the directory: access is denied, or
// the file system is read-only or cannot sync directories.
func isUnsyncable(err error) bool {
	return errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS) || errors.Is(err, syscall.EINVAL)
}

// IsFull reports whether an operation failed because the disk or a quota is full.
func IsFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// IsReadOnly reports whether an operation failed because the file system is read-only.
func IsReadOnly(err error) bool { return errors.Is(err, syscall.EROFS) }

// IsOutOfDescriptors reports whether an operation failed because the process or the system has
// too many open files. Such an operation changed nothing.
func IsOutOfDescriptors(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// PunchHole frees the disk space of a range of f, which then reads as zeros. The file keeps its size. The error matches
// errors.ErrUnsupported if f or its file system does not support holes.
func PunchHole(f File, offset, length int64) error {
	if p, ok := f.(interface {
		PunchHole(offset, length int64) error
	}); ok {
		return p.PunchHole(offset, length)
	}
	return errors.ErrUnsupported
}
