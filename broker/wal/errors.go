package wal

import (
	"errors"
	"fmt"

	"felix.dev/felix/broker/vfs"
)

var (
	// ErrDiskFull reports that the disk or a quota is full. Nothing was appended, and the same append may
	// succeed once space is free.
	ErrDiskFull = errors.New("wal: disk full")
	// ErrReadOnly reports that the file system is read-only. Nothing was appended, and the same append may
	// succeed once it is writable again.
	ErrReadOnly = errors.New("wal: file system is read-only")
	// ErrNoDescriptors reports that a file could not be opened because too many are open.
	// Nothing was appended, and the same append may succeed later.
	ErrNoDescriptors = errors.New("wal: out of file descriptors")
	// ErrPoisoned reports that a failed write or sync left the state on disk unknown. The log stays poisoned
	// until it is reopened. An append that failed with this error may or may not survive.
	ErrPoisoned = errors.New("wal: poisoned by an earlier write failure, until it is reopened")
	// ErrClosed reports that the log is closed or the key was removed. It is not retryable.
	ErrClosed = errors.New("wal: closed")
	// ErrFormat reports that a file has another format or version, or belongs to another log. No file was modified.
	ErrFormat = errors.New("wal: not a file of this log")
	// ErrNotFound reports that a store has no entry at the requested index.
	ErrNotFound = errors.New("wal: no such entry")
	// ErrGap reports that an entry does not directly follow the last one. It is not retryable.
	ErrGap = errors.New("wal: entry index is not contiguous")
)

// CorruptionError reports that data that was durable has changed or is missing. It is not retryable, and the
// log deletes nothing in response.
type CorruptionError struct {
	File   string
	Pos    int64
	Reason string
}

func (e *CorruptionError) Error() string {
	return fmt.Sprintf("wal: %s is corrupt at byte %d: %s", e.File, e.Pos, e.Reason)
}

// classifyWriteError wraps a write error in the matching sentinel error. fatal is true if the state on disk is unknown,
// in which case the sentinel is ErrPoisoned.
func classifyWriteError(op string, err error) (fatal bool, typed error) {
	switch {
	case vfs.IsFull(err):
		return false, fmt.Errorf("%w: %s: %w", ErrDiskFull, op, err)
	case vfs.IsOutOfDescriptors(err):
		return false, fmt.Errorf("%w: %s: %w", ErrNoDescriptors, op, err)
	case vfs.IsReadOnly(err):
		return false, fmt.Errorf("%w: %s: %w", ErrReadOnly, op, err)
	}
	return true, fmt.Errorf("%w: %s: %w", ErrPoisoned, op, err)
}
