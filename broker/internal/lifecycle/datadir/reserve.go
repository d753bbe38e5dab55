package datadir

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"

	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/base/iolock"
	"felix.dev/felix/internal/base/sleep"
)

const (
	reservePollInterval = time.Second
	// maxVolumeDivisor limits the reserve to one eighth of the volume.
	maxVolumeDivisor = 8
	// maxReleaseAttempts limits how often space is released for one write, which then fails. Several attempts may be
	// needed, because other writers can take the released space first.
	maxReleaseAttempts = 4
)

// ErrFull rejects new records while the reserve is in use. It matches syscall.ENOSPC.
var ErrFull = fmt.Errorf("only reserved disk space is left: %w", syscall.ENOSPC)

// Reserve holds disk space in a file, so that a broker with a full disk can still elect
// leaders, change its catalog and finish the writes that it has accepted.
//
// A write that fails for lack of space shrinks the file and is retried. From then until the
// file has regained its size, the disk counts as full and callers must reject new records.
// Replicated records can use half of the reserve, and shard logs three quarters. The rest is
// for metadata.
//
// A nil Reserve holds nothing and never reports a full disk.
type Reserve struct {
	fs          vfs.FS
	dir         string
	usage       func(dir string) (total, free int64, err error)
	targetBytes int64
	log         *slog.Logger

	full          atomic.Bool
	reservedBytes atomic.Int64
	becameFull    chan struct{} // wakes Run when the disk becomes full

	mu   iolock.Mutex // serializes resizing
	file vfs.File     // nil until the file has been created
}

type usageReporter interface {
	Usage(dir string) (total, free int64, err error)
}

// UsageOf returns the file system's own Usage method, or [Usage] if it has none.
func UsageOf(fsys vfs.FS) func(dir string) (total, free int64, err error) {
	if u, ok := fsys.(usageReporter); ok {
		return u.Usage
	}
	return Usage
}

// OpenReserve reserves up to size bytes in dir. It returns nil if size is not positive or the file system does not
// report its usage. A file system other than vfs.OS reports usage through a method with the signature of [Usage].
func OpenReserve(fsys vfs.FS, dir string, size int64, log *slog.Logger) *Reserve {
	r := &Reserve{fs: fsys, dir: dir, usage: UsageOf(fsys), log: log, becameFull: make(chan struct{}, 1)}
	if _, ok := fsys.(usageReporter); !ok && fsys != vfs.OS {
		return nil
	}
	total, _, err := r.usage(dir)
	if r.targetBytes = min(size, total/maxVolumeDivisor); err != nil || r.targetBytes <= 0 {
		_ = fsys.Remove(filepath.Join(dir, ReserveFile)) // remove any reserve file left by an earlier configuration
		return nil
	}
	r.refill()
	return r
}

// margin returns the space freed in addition to what a write needs. It serves writes that do not go through Reserve.FS.
func (r *Reserve) margin() int64 { return r.targetBytes / 64 }

// Full reports whether new records must be rejected.
func (r *Reserve) Full() bool { return r != nil && r.full.Load() }

// Low reports whether less than half of the reserve is left, so that replicated records must be rejected too.
func (r *Reserve) Low() bool { return r.Full() && r.reservedBytes.Load() < r.targetBytes/2 }

// Run refills the reserve until ctx ends. It runs the callback when Full changes, and periodically while Full is true.
func (r *Reserve) Run(ctx context.Context, changed func()) {
	tick := time.NewTicker(reservePollInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.becameFull:
			changed()
		case <-tick.C:
			wasFull := r.Full()
			r.refill()
			if wasFull {
				changed()
			}
		}
	}
}

// refill grows the reserve into free space and updates Full.
func (r *Reserve) refill() {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, free, err := r.usage(r.dir)
	if err == nil {
		err = r.open()
	}
	if grow := min(r.targetBytes-r.reservedBytes.Load(), free-r.margin()); err == nil && grow > 0 {
		err = r.resize(r.reservedBytes.Load() + grow)
		free -= grow
	}
	switch {
	case err != nil && !vfs.IsFull(err): // not a lack of space; real writes will report the same error
		r.log.Debug("failed to maintain the disk reserve", slog.Any("error", err))
	case free < r.margin() && !r.Full():
		r.release(r.margin(), 0)
	case r.reservedBytes.Load() < r.targetBytes:
		r.setFull()
	case free >= r.targetBytes/8 && r.full.Swap(false): // require some free space, so that Full does not flap
		r.log.Info("disk has free space again, accepting records")
	}
}

func (r *Reserve) open() error {
	if r.file != nil {
		return nil
	}
	f, err := r.fs.OpenFile(filepath.Join(r.dir, ReserveFile), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	size, err := f.Size()
	if err != nil {
		return errors.Join(err, f.Close())
	}
	r.file = f
	r.reservedBytes.Store(size)
	if size > r.targetBytes {
		return r.resize(r.targetBytes)
	}
	_ = fallocate(f, 0, size) // best effort: reallocate the blocks in case a copy of the directory made the file sparse
	return nil
}

func (r *Reserve) resize(size int64) error {
	if held := r.reservedBytes.Load(); size > held {
		if err := allocate(r.file, held, size); err != nil {
			return errors.Join(err, r.file.Truncate(held))
		}
	} else {
		if err := r.file.Truncate(size); err != nil {
			return err
		}
		_ = r.file.Datasync() // some file systems reuse blocks only after a journal commit
	}
	r.reservedBytes.Store(size)
	return nil
}

func allocate(f vfs.File, from, to int64) error {
	if err := fallocate(f, from, to-from); !errors.Is(err, errors.ErrUnsupported) {
		return err
	}
	chunk := make([]byte, min(to-from, 1<<20))
	_, _ = rand.Read(chunk) // random data, because a file system could compress zeros; rand.Read never fails
	for ; from < to; from += int64(len(chunk)) {
		if _, err := f.WriteAt(chunk[:min(int64(len(chunk)), to-from)], from); err != nil {
			return err
		}
	}
	return nil
}

func (r *Reserve) setFull() {
	if r.full.Swap(true) {
		return
	}
	r.log.Warn("disk is full, rejecting new records: delete streams, reduce retention or expand the volume", slog.String("dir", r.dir))
	sleep.Wake(r.becameFull)
}

// release shrinks the reserve by up to n bytes, not below floor, and reports whether it shrank. The caller holds mu.
func (r *Reserve) release(n, floor int64) bool {
	r.setFull()
	held := r.reservedBytes.Load()
	return held > floor && r.resize(max(held-n, floor)) == nil
}

// retry runs op, which writes about n bytes, and releases space for it if the disk is full.
func (r *Reserve) retry(n, floor int64, op func() error) error {
	err := op()
	for attempt := 0; err != nil && vfs.IsFull(err) && attempt < maxReleaseAttempts; attempt++ {
		r.mu.Lock()
		err = op() // try again first, because another write may have released enough space
		released := vfs.IsFull(err) && r.release(n+r.margin()<<attempt, floor)
		if released {
			err = op()
		}
		r.mu.Unlock()
		if !released {
			break
		}
	}
	return err
}

// Do runs a small metadata write, using the reserve if necessary. op may run repeatedly and must not use Reserve.FS.
func (r *Reserve) Do(op func() error) error {
	if r == nil {
		return op()
	}
	return r.retry(0, 0, op)
}

// Close closes the file. The space stays reserved for the next start.
func (r *Reserve) Close() error {
	if r == nil || r.file == nil {
		return nil
	}
	return r.file.Close()
}
