package filecache

import (
	"container/list"
	"errors"
	"io/fs"
	"sync/atomic"

	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/iolock"
)

// file is an open file that may have no descriptor.
type file struct {
	cache *FS
	name  string
	flag  int // open flags for reopening the file

	idleSweeps   atomic.Int32  // sweeps since the last use
	writes       atomic.Uint64 // completed modifications
	syncedWrites atomic.Uint64 // value of writes at the start of the last Datasync
	unlinked     atomic.Bool
	element      *list.Element // in cache.open while handle is set; guarded by cache.mu

	mu      iolock.RWMutex // held shared during operations on handle
	handle  vfs.File
	path    string
	syncErr error // error of the sync before an eviction
	closed  bool
}

func (f *file) dirty() bool { return f.writes.Load() != f.syncedWrites.Load() }

// attach opens the descriptor. The caller holds mu.
func (f *file) attach(flag int, perm fs.FileMode) error {
	c := f.cache
	err := c.acquire(f.path, func() error {
		h, err := c.FS.OpenFile(f.path, flag, perm)
		if err != nil {
			return err
		}
		if f.unlinked.Load() { // the name belongs to another file now
			return errors.Join(&fs.PathError{Op: "reopen", Path: f.path, Err: fs.ErrNotExist}, h.Close())
		}
		f.handle = h
		return nil
	})
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	f.element = c.open.PushBack(f)
	c.scheduleSweep()
	return nil
}

// detach closes the descriptor without releasing its reservation. The caller holds mu.
func (f *file) detach() error {
	err := f.handle.Close()
	c := f.cache
	c.mu.Lock()
	defer c.mu.Unlock()
	c.open.Remove(f.element)
	f.handle, f.element = nil, nil
	c.scheduleSweep()
	return err
}

// evict syncs and detaches the file. It unlocks mu, which the caller holds.
func (f *file) evict() {
	defer f.mu.Unlock()
	if f.dirty() && f.syncErr == nil {
		if err := f.sync(); err != nil {
			// The error is not wrapped, so that ENOSPC from a failed sync is not mistaken for a retryable write error.
			f.syncErr = errors.New("filecache: sync before closing an idle descriptor: " + err.Error())
		}
	}
	_ = f.detach() // the sync has reported any write error
}

func (f *file) sync() error {
	defer f.syncedWrites.Store(f.writes.Load())
	return f.handle.Datasync()
}

// withHandle calls op while the file has a descriptor.
func (f *file) withHandle(op func() error) error {
	if f.idleSweeps.Load() != 0 {
		f.idleSweeps.Store(0)
	}
	f.mu.RLock()
	if f.handle != nil {
		defer f.mu.RUnlock()
		return op()
	}
	f.mu.RUnlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return f.closedError("reopen")
	}
	if f.handle == nil {
		if err := f.attach(f.flag, 0); err != nil {
			return err
		}
	}
	return op()
}

// modify is like withHandle, for an operation that makes the file dirty.
func (f *file) modify(op func() error) error {
	return f.withHandle(func() error {
		if f.syncErr != nil {
			return f.syncErr
		}
		defer f.writes.Add(1)
		return op()
	})
}

func (f *file) closedError(op string) error {
	return &fs.PathError{Op: op, Path: f.name, Err: fs.ErrClosed}
}

func (f *file) Name() string { return f.name }

func (f *file) ReadAt(b []byte, offset int64) (n int, err error) {
	err = f.withHandle(func() error {
		n, err = f.handle.ReadAt(b, offset)
		return err
	})
	return n, err
}

func (f *file) WriteAt(b []byte, offset int64) (n int, err error) {
	err = f.modify(func() error {
		n, err = f.handle.WriteAt(b, offset)
		return err
	})
	return n, err
}

func (f *file) Size() (size int64, err error) {
	err = f.withHandle(func() error {
		size, err = f.handle.Size()
		return err
	})
	return size, err
}

func (f *file) Truncate(size int64) error {
	return f.modify(func() error { return f.handle.Truncate(size) })
}

func (f *file) PunchHole(offset, length int64) error {
	return f.modify(func() error { return vfs.PunchHole(f.handle, offset, length) })
}

func (f *file) Datasync() error {
	f.mu.RLock()
	defer f.mu.RUnlock()
	switch {
	case f.closed:
		return f.closedError("sync")
	case f.handle == nil || f.syncErr != nil:
		return f.syncErr
	}
	return f.sync()
}

func (f *file) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return f.closedError("close")
	}
	f.closed = true
	f.cache.mu.Lock()
	f.cache.forget(f)
	f.cache.mu.Unlock()
	if f.handle == nil {
		return f.syncErr
	}
	defer f.cache.release()
	return errors.Join(f.syncErr, f.detach())
}
