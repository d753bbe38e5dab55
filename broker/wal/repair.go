package wal

import (
	"fmt"
	"os"
)

// repair is the work that must be completed after Open before the log accepts appends.
type repair struct {
	createDir bool // whether the log's directory may still have to be created
	// pos and size locate the last batch. It is rewritten before the sync, because an earlier failed sync may
	// have left it only in the page cache, marked as clean.
	pos, size int64
}

// runRepair performs the pending repair, if any. It can be retried after an error, unless the log was poisoned.
func (l *Log) runRepair() error {
	r := l.pendingRepair
	if r == nil {
		return nil
	}
	if r.createDir {
		if err := l.makeDir(); err != nil {
			return err
		}
		r.createDir = false
	}
	if f := l.active; f != nil && f.writer == nil {
		w, err := l.fs.OpenFile(f.path, os.O_RDWR, 0)
		if err != nil {
			return l.wrapNonFatal("open "+f.path, err)
		}
		f.writer = w
	}
	if r.size > 0 {
		if err := l.rewrite(l.active, r.pos, r.size); err != nil {
			return err
		}
	}
	l.pendingRepair = nil
	return nil
}

func (l *Log) rewrite(f *file, pos, size int64) error {
	b := make([]byte, size)
	if n, err := f.reader.ReadAt(b, pos); int64(n) < size {
		return l.wrapError("read "+f.path, err)
	}
	if _, err := f.writer.WriteAt(b, pos); err != nil {
		return l.failOrPoison("write "+f.path+" in", err)
	}
	if err := l.sync(f); err != nil {
		err = fmt.Errorf("%w: flush %s: %w", ErrPoisoned, f.path, err)
		l.poison(err)
		return err
	}
	return nil
}
