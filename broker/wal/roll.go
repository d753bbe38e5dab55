package wal

import (
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/base/sleep"
)

// spareFile is a dropped file that a roll can recycle. Its blocks are already allocated, so overwriting them
// changes no file system metadata.
type spareFile struct {
	path string
	size int64
}

// maxSpares limits the dropped files that are retained for reuse. Further files are deleted.
const maxSpares = 2

// roll starts the next file. Only the committer and Open call it. The new file is renamed into place after its header
// is synced, and receives batches only after the rename is durable. An error up to and including the rename leaves the
// old file active.
func (l *Log) roll() error {
	var nonce [8]byte
	if _, err := io.ReadFull(l.cfg.random, nonce[:]); err != nil {
		return l.wrapError("random", err)
	}
	h := fileHeader{number: l.lastFile + 1, logID: l.id, firstBatch: l.nextBatch, nonce: binary.BigEndian.Uint64(nonce[:])}
	f := &file{number: h.number, path: l.path(h.number), firstBatch: h.firstBatch, seed: h.seed(), pins: make(map[owner]uint64)}
	tmp := filepath.Join(l.cfg.Dir, newFileName)
	flags := os.O_RDWR | os.O_CREATE | os.O_TRUNC
	if s, ok := l.takeSpare(); ok {
		tmp, f.size, flags = s.path, s.size, os.O_RDWR
	}
	var err error
	if f.writer, err = l.fs.OpenFile(tmp, flags, filePerm); err != nil {
		return l.wrapNonFatal("create file", err)
	}
	f.reader = f.writer
	_, err = f.writer.WriteAt(encodeFileHeader(&h), 0)
	if err == nil {
		err = l.sync(f)
	}
	if err == nil {
		err = l.fs.Rename(tmp, f.path)
	}
	if err != nil {
		f.close()
		_ = l.fs.Remove(tmp) // if the removal fails, the next Open deletes the file
		return l.wrapNonFatal("create file", err)
	}
	l.lastFile = h.number
	f.end.Store(fileHeaderLen)
	f.size = max(f.size, fileHeaderLen)
	l.dirSyncNeeded = true
	l.mu.Lock()
	l.files = append(l.files, f)
	l.mu.Unlock()
	l.active = f
	l.direct.close()
	sleep.Wake(l.wakeCleaner)
	return l.syncDirIfNeeded()
}

func (l *Log) syncDirIfNeeded() error {
	if !l.dirSyncNeeded {
		return nil
	}
	if err := l.fs.SyncDir(l.cfg.Dir); err != nil {
		return l.failOrPoison("sync directory", err)
	}
	l.dirSyncNeeded = false
	return nil
}

// RemoveSpares deletes the dropped files that the log retains for reuse, to free disk space.
func (l *Log) RemoveSpares() error {
	for s, ok := l.takeSpare(); ok; s, ok = l.takeSpare() {
		if err := l.fs.Remove(s.path); err != nil { // after a failure, the next Open deletes the file
			return l.wrapError("remove a spare file", err)
		}
	}
	return nil
}

func (l *Log) takeSpare() (spareFile, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := len(l.spares)
	if n == 0 {
		return spareFile{}, false
	}
	s := l.spares[n-1]
	l.spares = l.spares[:n-1]
	return s, true
}

func (l *Log) makeDir() error {
	if err := vfs.MkdirAllSync(l.fs, l.cfg.Dir, dirPerm); err != nil {
		return l.wrapNonFatal("create directory", err)
	}
	return nil
}

// removeTemps removes temporary files. They contain no needed data, so an error does not fail Open.
func (l *Log) removeTemps(names []string) {
	for _, name := range names {
		if err := l.fs.Remove(filepath.Join(l.cfg.Dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			l.log.Debug("failed to remove leftover file", "dir", l.cfg.Dir, "name", name, "err", err)
		}
	}
}
