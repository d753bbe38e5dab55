package catalog

import (
	"errors"
	"io/fs"
	"os"
	"syscall"
	"testing"

	"felix.dev/felix/broker/vfs"
)

// failingFS is a file system whose n-th mutating operation fails. If persistent is set, all later ones fail too.
type failingFS struct {
	vfs.FS
	err        error
	n          int // operations until the failure; negative: none fails
	persistent bool
	ops        int // done so far
}

func (f *failingFS) step() error {
	f.ops++
	switch {
	case f.n < 0:
		return nil
	case f.n == 0:
		if !f.persistent {
			f.n = -1
		}
		return f.err
	}
	f.n--
	return nil
}

// OpenFile fails on demand for files opened for writing.
func (f *failingFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	if flag != os.O_RDONLY {
		if err := f.step(); err != nil {
			return nil, err
		}
	}
	file, err := f.FS.OpenFile(name, flag, perm)
	return &failingFile{file, f}, err
}

// Rename fails on demand.
func (f *failingFS) Rename(a, b string) error {
	if err := f.step(); err != nil {
		return err
	}
	return f.FS.Rename(a, b)
}

// SyncDir fails on demand.
func (f *failingFS) SyncDir(name string) error {
	if err := f.step(); err != nil {
		return err
	}
	return f.FS.SyncDir(name)
}

type failingFile struct {
	vfs.File
	fs *failingFS
}

// WriteAt writes half of p before it fails.
func (f *failingFile) WriteAt(p []byte, off int64) (int, error) {
	if err := f.fs.step(); err != nil {
		n, _ := f.File.WriteAt(p[:len(p)/2], off)
		return n, err
	}
	return f.File.WriteAt(p, off)
}

// Datasync fails on demand.
func (f *failingFile) Datasync() error {
	if err := f.fs.step(); err != nil {
		return err
	}
	return f.File.Datasync()
}

// If any file operation of a change fails, the change is visible neither to readers nor after a restart, and
// the next change succeeds.
func TestFailedChangeHasNoEffect(t *testing.T) {
	changes := map[string]func(*Catalog) error{
		"create":  func(c *Catalog) error { _, _, err := c.Create(spec("new"), "r"); return err },
		"delete":  func(c *Catalog) error { _, err := c.Delete(name("old"), []uint64{9}); return err },
		"reserve": func(c *Catalog) error { _, err := c.Reserve(name("mem"), 0, 1000); return err },
		"update": func(c *Catalog) error {
			_, err := c.Update(name("old"), Change{Retention: &Retention{MaxBytes: 7}})
			return err
		},
	}
	for what, change := range changes {
		for _, errno := range []error{syscall.ENOSPC, syscall.EROFS, syscall.EIO} {
			for n := range 5 { // create, write, sync, rename, sync of the directory
				cfg := testConfig(t)
				disk := &failingFS{FS: vfs.OS, err: errno, n: -1}
				cfg.FS = disk
				c := open(t, cfg)
				create(t, c, spec("old"))
				create(t, c, memory("mem", 1))
				before := open(t, cfg)

				disk.n = n
				err := change(c)
				var write *WriteError
				if !errors.As(err, &write) || !errors.Is(err, errno) {
					t.Fatalf("%s, operation %d: got %v", what, n, err)
				}
				wantSameContent(t, c, before)
				wantSameContent(t, open(t, cfg), before)

				if err := change(c); err != nil {
					t.Fatalf("%s, after operation %d had failed: %v", what, n, err)
				}
				wantSameContent(t, open(t, cfg), c)
			}
		}
	}
}

// A full or read-only disk blocks only changes, and they resume without a restart.
func TestPersistentlyFullDisk(t *testing.T) {
	cfg := testConfig(t)
	disk := &failingFS{FS: vfs.OS, err: syscall.ENOSPC, n: -1}
	cfg.FS = disk
	c := open(t, cfg)
	create(t, c, spec("s"))
	for n := range 5 {
		disk.n, disk.persistent = n, true
		for range 3 {
			if _, err := c.Delete(name("s"), []uint64{1}); !errors.Is(err, syscall.ENOSPC) {
				t.Fatalf("got %v", err)
			}
			if _, err := c.Get(name("s")); err != nil {
				t.Fatal(err)
			}
		}
		// It can be opened as well.
		open(t, cfg)
	}
	disk.n = -1
	create(t, c, spec("more"))
	wantSameContent(t, open(t, cfg), c)
}

func TestOpenWritesNothing(t *testing.T) {
	cfg := testConfig(t)
	create(t, open(t, cfg), memory("m", 1))
	disk := &failingFS{FS: vfs.OS, n: -1}
	cfg.FS = disk
	open(t, cfg)
	if disk.ops != 0 {
		t.Errorf("got %d operations", disk.ops)
	}
}
