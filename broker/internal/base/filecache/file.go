package filecache

import (
	"container/list"
	"errors"
	"io/fs"
	"sync/atomic"

	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/base/iolock"
)

// file implements vfs.File. Its descriptor can be closed at any time and is reopened on the next use.
type file struct {
	cache *FS
	name  string
	flag  int // open flags for reopening the file

	idleSweeps   atomic.Int32  // sweeps since the last use
	writes       atomic.Uint64 // number of completed modifications
	syncedWrites atomic.Uint64 // value of writes at the start of the last Datasync
	unlinked     atomic.Bool
	element      *list.Element // position in cache.open, or nil without a descriptor; guarded by cache.mu

	mu      iolock.RWMutex // read-locked while handle is in use, write-locked to open or close it
	handle  vfs.File
	path    string
	syncErr error // error of a failed sync during eviction; later writes and syncs return it
	closed  bool
}

func (f *file) dirty() bool { return f.writes.Load() != f.syncedWrites.Load() }

// attach opens the descriptor. The caller holds f.mu.
func (f *file) attach(flag int, perm fs.FileMode) error {
	c := f.cache
	err := c.acquire(f.path, func() error {
		h, err := c.FS.OpenFile(f.path, flag, perm)
		if err != nil {
			return err
		}
		if f.unlinked.Load() { // the file was removed or replaced, so h refers to a different file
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

// detach closes the descriptor without releasing its reservation. The caller holds f.mu.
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

// evict syncs any unsynced writes and closes the descriptor. The caller must hold f.mu, and evict unlocks it.
func (f *file) evict() {
	defer f.mu.Unlock()
	if f.dirty() && f.syncErr == nil {
		if err := f.sync(); err != nil {
			// The error is not wrapped, so that ENOSPC from a failed sync is not mistaken for a retryable write error.
			f.syncErr = errors.New("filecache: sync before closing an idle descriptor: " + err.Error())
		}
	}
	_ = f.detach() // a close error adds nothing, because syncErr records any lost write
}

func (f *file) sync() error {
	defer f.syncedWrites.Store(f.writes.Load())
	return f.handle.Datasync()
}

// withHandle reopens the descriptor if necessary and keeps it open while op runs.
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
