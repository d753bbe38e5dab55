package wal

import (
	"math"
	"sync/atomic"

	"felix.dev/felix/broker/vfs"
)

// file is one file of the log. Only the committer writes, and only to the last file.
type file struct {
	number     uint64
	path       string
	reader     vfs.File
	writer     vfs.File // write handle, possibly the same as reader; nil until this process writes to the file
	seed       uint32
	firstBatch uint64

	end  atomic.Int64 // position after the last synced batch
	size int64        // file size, including preallocated space; owned by the committer

	// pins maps each owner to its highest offset or index in this file. It is guarded by Log.mu.
	pins    map[owner]uint64
	renamed bool // whether the cleaner has renamed the file to drop it, possibly not yet durably
}

func (f *file) close() {
	_ = f.reader.Close() // a close error adds nothing: committed data is synced, or the log is poisoned
	if f.writer != nil {
		_ = f.writer.Close() // fails harmlessly if writer is the same handle as reader
	}
}

// pinLocked records that o has data in the file up to the offset or index upTo.
func (f *file) pinLocked(o owner, upTo uint64) { f.pins[o] = max(f.pins[o], upTo) }

func (f *file) neededLocked() bool {
	for o, upTo := range f.pins {
		if o.pins(upTo) {
			return true
		}
		delete(f.pins, o) // released data is never needed again
	}
	return false
}

// lowerPinsLocked lowers o's pins after a truncation has removed the entry with the given index and all later ones.
func (l *Log) lowerPinsLocked(o owner, index uint64) {
	for _, f := range l.files {
		if upTo, ok := f.pins[o]; ok && upTo >= index {
			f.pins[o] = index - 1
		}
	}
}

// A growing file is preallocated with zeros, because a sync is cheaper if the file size has not changed.
const (
	preallocAfter = 64 << 10 // file size at which preallocation starts; most logs stay smaller
	preallocMin   = 128 << 10
	preallocMax   = 1 << 20
)

var zeros [64 << 10]byte // source of zeros for preallocation; never modified

// preallocate extends the file with zeros, up to limit, if the write that ended at position end has grown the file.
func (f *file) preallocate(end, limit int64) error {
	if end <= f.size {
		return nil
	}
	f.size = end
	if end < preallocAfter {
		return nil
	}
	to := min(end+min(max(end/4, preallocMin), preallocMax), max(limit, end), math.MaxUint32)
	for f.size < to {
		n, err := f.writer.WriteAt(zeros[:min(int64(len(zeros)), to-f.size)], f.size)
		if err != nil {
			return err
		}
		f.size += int64(n)
	}
	return nil
}
