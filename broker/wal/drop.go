package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"felix.dev/felix/internal/base/background"
	"felix.dev/felix/internal/base/sleep"
)

// dropRetryDelay is how long the cleaner waits before it tries again to drop a file.
const dropRetryDelay = time.Second

// runCleaner drops unpinned files, oldest first. It wakes runPressure if the log is too large or a reclaim is due.
func (l *Log) runCleaner() {
	defer l.wg.Done()
	timer := time.NewTimer(dropRetryDelay)
	timer.Stop()
	defer timer.Stop()
	for {
		stop := false
		select {
		case <-l.wakeCleaner:
		case <-timer.C:
		case <-l.committerDone: // the log is closing, so drop files one last time
			stop = true
		}
		msg := ""
		err := l.dropFiles()
		l.cfg.Background.Report(background.WALTruncation, l.cfg.Dir, err)
		if err != nil {
			msg = err.Error()
			timer.Reset(dropRetryDelay)
		}
		if msg != l.lastDropError && msg != "" {
			l.log.Warn("failed to drop write-ahead log files; retrying", "dir", l.cfg.Dir, "err", msg)
		}
		l.lastDropError = msg
		if stop {
			return
		}
		if l.overLimit() || len(l.reclaimablePins()) > 0 {
			sleep.Wake(l.wakePressure)
		}
	}
}

func (l *Log) overLimit() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.files) > 1 && l.bytesLocked() > l.cfg.MaxBytes
}

// dropFiles removes unpinned files from the front of the log and retains some of them for reuse. It never drops the
// active file or a file of a poisoned log. A file is dropped by renaming it, and each rename is durable before the
// next, so the remaining file numbers are always consecutive.
func (l *Log) dropFiles() error {
	for {
		f := l.nextDroppableFile()
		if f == nil {
			return nil
		}
		path := f.path
		if !f.renamed {
			l.spareCount++
			path = filepath.Join(l.cfg.Dir, fmt.Sprintf(spareName, l.spareCount))
			if err := l.fs.Rename(f.path, path); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return l.wrapError("drop "+f.path, err)
			}
			f.path, f.renamed = path, true
		}
		if err := l.fs.SyncDir(l.cfg.Dir); err != nil {
			return l.wrapError("drop file", err)
		}
		size, err := f.reader.Size()
		f.close()
		l.mu.Lock()
		l.droppedFiles.Add(1) // under mu, so that Stats never counts a file as both dropped and present
		l.files = append([]*file(nil), l.files[1:]...)
		recycle := err == nil && len(l.spares) < maxSpares && size <= l.cfg.FileBytes+2*int64(l.cfg.BatchBytes)
		if recycle {
			l.spares = append(l.spares, spareFile{path: path, size: size})
		}
		l.mu.Unlock()
		if !recycle {
			if err := l.fs.Remove(path); err != nil {
				l.log.Debug("failed to remove a dropped file; retrying at the next open", "file", path, "err", err)
			}
		}
	}
}

func (l *Log) nextDroppableFile() *file {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failure != nil || len(l.files) < 2 || l.files[0].neededLocked() {
		return nil
	}
	return l.files[0]
}
