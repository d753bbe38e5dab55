package seglog

import (
	"encoding/binary"
	"hash/crc32"
	"path/filepath"

	"felix.dev/felix/broker/vfs"
)

const (
	timeIndexMagic = "FELIXTIM"
	// maxTimeIndexBytes is the size above which the file counts as corrupt.
	maxTimeIndexBytes = 64 << 10
)

// TimeIndexFile caches the owner's index of record timestamps. Two values are equal unless the log was reset or reopened
// between them, which invalidates an index in memory.
type TimeIndexFile struct {
	log        *Log
	resetCount uint64
}

// TimeIndexFile returns the file for the log's current records. Call it before reading the records to index.
func (l *Log) TimeIndexFile() TimeIndexFile {
	l.mu.Lock()
	defer l.mu.Unlock()
	return TimeIndexFile{l, l.resetCount}
}

// Load returns the stored index, or nil if it is missing, unreadable or invalid.
func (f TimeIndexFile) Load() []byte {
	f.log.timeIndexMu.Lock()
	defer f.log.timeIndexMu.Unlock()
	return f.log.readTimeIndex()
}

// Store replaces the index with one for the records below end, which must not exceed Log.Durable. It does nothing if the
// log has been reset.
func (f TimeIndexFile) Store(index []byte, end uint64) error {
	l := f.log
	l.timeIndexMu.Lock()
	defer l.timeIndexMu.Unlock()
	if err := l.Err(); err != nil || f != l.TimeIndexFile() {
		return err
	}
	b := append(appendOffsetFile(nil, timeIndexMagic, end, l.cfg.Incarnation), index...)
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
	if err := vfs.WriteFileAtomic(l.fs, filepath.Join(l.cfg.Dir, timeIndexName), b, filePerm); err != nil {
		return l.wrapNonFatal("store the time index", err)
	}
	l.hasTimeIndex = true
	return nil
}

// readTimeIndex implements Load. The caller holds timeIndexMu.
func (l *Log) readTimeIndex() []byte {
	if !l.hasTimeIndex {
		return nil
	}
	path := filepath.Join(l.cfg.Dir, timeIndexName)
	if info, err := l.fs.Stat(path); err != nil || info.Size() > maxTimeIndexBytes {
		return nil
	}
	b, err := vfs.ReadFile(l.fs, path)
	if err != nil || len(b) < markLen+crc32.Size {
		return nil
	}
	index, sum := b[markLen:len(b)-crc32.Size], binary.BigEndian.Uint32(b[len(b)-crc32.Size:])
	end, incarnation, err := parseOffsetFile(b[:markLen], timeIndexMagic)
	if err != nil || incarnation != l.cfg.Incarnation || end > l.Next() || sum != crc32.Checksum(b[:len(b)-crc32.Size], castagnoli) {
		return nil
	}
	return index
}

// removeInvalidTimeIndex must succeed before the first append. The index of a truncated log would otherwise appear valid
// once other records have taken the lost offsets.
func (l *Log) removeInvalidTimeIndex() error {
	l.timeIndexMu.Lock()
	defer l.timeIndexMu.Unlock()
	if !l.hasTimeIndex || l.readTimeIndex() != nil {
		return nil
	}
	if err := l.removeFile(timeIndexName); err != nil {
		return err
	}
	return l.fs.SyncDir(l.cfg.Dir)
}

// forgetTimeIndex waits for a Store in progress, and makes Load ignore the file.
func (l *Log) forgetTimeIndex() {
	l.timeIndexMu.Lock()
	defer l.timeIndexMu.Unlock()
	l.hasTimeIndex = false
}
