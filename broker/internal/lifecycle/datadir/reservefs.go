package datadir

import (
	"bytes"
	"io/fs"
	"path/filepath"
	"strings"

	"felix.dev/felix/broker/vfs"
)

// FS wraps fsys so that writes take space from the reserve when the disk is full.
func (r *Reserve) FS(fsys vfs.FS) vfs.FS {
	if r == nil {
		return fsys
	}
	return reserveFS{FS: fsys, r: r, streamsPrefix: filepath.Join(r.dir, StreamsDir) + string(filepath.Separator)}
}

// Outside returns a file system whose writes cannot use the reserve, or nil if there is no reserve.
func (r *Reserve) Outside() vfs.FS {
	if r == nil {
		return nil
	}
	return r.fs
}

// Fits reports whether n bytes are free outside the reserve. It returns true if the free space is unknown.
func (r *Reserve) Fits(n int64) bool {
	if r == nil {
		return true
	}
	_, free, err := r.usage(r.dir)
	return err != nil || free >= n
}

type reserveFS struct {
	vfs.FS

	r             *Reserve
	streamsPrefix string
}

// floor returns the number of reserved bytes that a write to the named file may not use.
func (f reserveFS) floor(name string) int64 {
	if strings.HasPrefix(name, f.streamsPrefix) {
		return f.r.targetBytes / 4
	}
	return 0
}

func (f reserveFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	file := &reserveFile{r: f.r, floor: f.floor(name)}
	err := f.r.retry(0, file.floor, func() (err error) {
		file.File, err = f.FS.OpenFile(name, flag, perm)
		return err
	})
	if err != nil {
		return nil, err
	}
	return file, nil
}

func (f reserveFS) MkdirAll(name string, perm fs.FileMode) error {
	return f.r.retry(0, f.floor(name), func() error { return f.FS.MkdirAll(name, perm) })
}

func (f reserveFS) Rename(oldName, newName string) error {
	return f.r.Do(func() error { return f.FS.Rename(oldName, newName) })
}

// reserveFile retries writes with reserved space. It does not retry Datasync, because a failed flush may lose data.
type reserveFile struct {
	vfs.File

	r     *Reserve
	floor int64
}

func (f *reserveFile) WriteAt(b []byte, off int64) (written int, err error) {
	if !f.r.Full() {
		if written, err = f.File.WriteAt(b, off); err == nil || !vfs.IsFull(err) {
			return written, err
		}
	}
	if f.isPreallocation(b, off) {
		return written, &fs.PathError{Op: "write", Path: f.Name(), Err: ErrFull}
	}
	err = f.r.retry(int64(len(b)), f.floor, func() error {
		n, err := f.File.WriteAt(b, off)
		written = max(written, n) // report the most bytes that any attempt wrote
		return err
	})
	return written, err
}

// isPreallocation reports whether a write only extends the file with zeros. Logs do that as an
// optimization, which must not consume the reserve.
func (f *reserveFile) isPreallocation(b []byte, off int64) bool {
	if len(b) == 0 || len(bytes.TrimLeft(b, "\x00")) > 0 {
		return false
	}
	size, err := f.Size()
	return err == nil && off+int64(len(b)) > size
}

// PunchHole implements vfs.PunchHole. It may use the reserve, because splitting an extent can need a free block.
func (f *reserveFile) PunchHole(offset, length int64) error {
	return f.r.Do(func() error { return vfs.PunchHole(f.File, offset, length) })
}
