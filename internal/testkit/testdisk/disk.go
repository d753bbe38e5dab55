package testdisk

import (
	"errors"
	"io/fs"
	"os"
	"sync"
	"syscall"

	"felix.dev/felix/broker/vfs"
)

// Disk is a vfs.FS that returns ENOSPC if a file would outgrow the free space. Shrinking or removing a file frees
// space.
type Disk struct {
	vfs.FS

	Dir   string
	total int64
	mu    sync.Mutex
	free  int64
}

// New returns an empty disk for the files in dir.
func New(dir string, size int64) *Disk { return &Disk{FS: vfs.OS, Dir: dir, total: size, free: size} }

// SetFree sets the free space, as if another program had written or removed files.
func (d *Disk) SetFree(n int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.free = n
}

// Usage returns the size and the free space.
func (d *Disk) Usage(string) (total, free int64, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.total, d.free, nil
}

// discard runs op, which removes or replaces the named file, and adds the file's size to the free space.
func (d *Disk) discard(name string, op func() error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	info, statErr := d.Stat(name)
	err := op()
	if err == nil && statErr == nil && !info.IsDir() {
		d.free += info.Size()
	}
	return err
}

// Remove implements vfs.FS.
func (d *Disk) Remove(name string) error {
	return d.discard(name, func() error { return d.FS.Remove(name) })
}

// Rename implements vfs.FS.
func (d *Disk) Rename(from, to string) error {
	return d.discard(to, func() error { return d.FS.Rename(from, to) })
}

// OpenFile implements vfs.FS.
func (d *Disk) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	inner, err := d.FS.OpenFile(name, flag&^os.O_TRUNC, perm)
	if err != nil {
		return nil, err
	}
	f := file{inner, d}
	if flag&os.O_TRUNC != 0 {
		if err := f.Truncate(0); err != nil {
			return nil, errors.Join(err, f.Close())
		}
	}
	return f, nil
}

type file struct {
	vfs.File

	d *Disk
}

// resize runs op, which changes the file's size to size(old), and updates the free space. If the growth does not fit,
// resize returns ENOSPC without running op.
func (f file) resize(size func(old int64) int64, op func() error) error {
	f.d.mu.Lock()
	defer f.d.mu.Unlock()
	old, err := f.Size()
	if err != nil {
		return err
	}
	growth := size(old) - old
	if growth > f.d.free {
		return &fs.PathError{Op: "write", Path: f.Name(), Err: syscall.ENOSPC}
	}
	f.d.free -= growth
	return op()
}

func (f file) Truncate(size int64) error {
	return f.resize(func(int64) int64 { return size }, func() error { return f.File.Truncate(size) })
}

func (f file) WriteAt(b []byte, off int64) (n int, err error) {
	err = f.resize(func(old int64) int64 { return max(old, off+int64(len(b))) }, func() error {
		n, err = f.File.WriteAt(b, off)
		return err
	})
	return n, err
}
