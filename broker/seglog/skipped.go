package seglog

import (
	"errors"
	"path/filepath"
	"slices"

	"felix.dev/felix/broker/vfs"
)

// skippedMagic identifies both halves of the skipped-offsets file.
const skippedMagic = "FELIXSKP"

var errUnreadable = errors.New("seglog: the records before the offset are unreadable")

// skippedRun is a range [from, to) of offsets without an event.
type skippedRun struct{ from, to uint64 }

// Skips locates the offsets of a log that have no event. The zero value knows of none.
type Skips struct{ l *Log }

// Rewind returns the first offset of the consecutive control records that end at offset, including those that
// retention has removed. It returns offset if an event precedes it, or if the log does not know. It may read the disk.
func (s Skips) Rewind(offset uint64) uint64 {
	l := s.l
	if l == nil {
		return offset
	}
	if run := l.lastSkipped.Load(); run != nil && run.to == offset {
		return run.from
	}
	l.trimMu.Lock()
	defer l.trimMu.Unlock()
	from, err := l.skippedFrom(offset)
	if err == nil {
		l.lastSkipped.Store(&skippedRun{from, offset})
	}
	return from
}

// skippedFrom searches backwards, one index interval at a time. After an error it returns the offset reached so far.
// The caller holds trimMu.
func (l *Log) skippedFrom(offset uint64) (uint64, error) {
	for _, s := range slices.Backward(*l.segs.Load()) {
		for offset > s.first().offset {
			from, sawEvent, err := l.scanSkipped(s, offset)
			if err != nil || sawEvent {
				return from, err
			}
			offset = from
		}
	}
	if offset <= l.removedRun.to {
		offset = min(offset, l.removedRun.from)
	}
	return offset, nil
}

// scanSkipped scans s from the last index entry below offset. It returns the end of the last event before offset, or
// the start of the scan if there is none.
func (l *Log) scanSkipped(s *segment, offset uint64) (from uint64, sawEvent bool, err error) {
	if s.headerErr != nil {
		return offset, false, s.headerErr
	}
	from = offset
	reached := false
	_, err = l.findRecord(s, func(e indexEntry) bool { return e.offset < offset }, func(h *recordHeader, _ int64) bool {
		if from = min(from, h.base); h.kind == KindEvents || h.kind == KindSparse {
			from, sawEvent = h.lastEventEnd(offset), true
		}
		reached = h.next() >= offset
		return reached
	})
	if !reached {
		return offset, false, errors.Join(errUnreadable, err)
	}
	return from, sawEvent, nil
}

// rememberSkipped stores the run of control records that ends at offset, before retention deletes the records below
// offset. A failure does not stop retention, which may have to free a full disk. The caller holds trimMu.
func (l *Log) rememberSkipped(offset uint64) {
	from, _ := l.skippedFrom(offset)
	run := skippedRun{from, offset}
	if from == offset || run == l.removedRun {
		return
	}
	l.removedRun = run
	b := appendOffsetFile(appendOffsetFile(nil, skippedMagic, run.from, l.cfg.Incarnation), skippedMagic, run.to, l.cfg.Incarnation)
	if err := vfs.WriteFileAtomic(l.fs, filepath.Join(l.cfg.Dir, skippedName), b, filePerm); err != nil {
		l.log.Warn("failed to store the end of the removed events; after a restart, a reader at that offset is too old", "offset", from, "err", err)
	}
}

// restoreSkipped loads the run that rememberSkipped stored. An invalid file is scheduled for removal.
func (l *Log) restoreSkipped(ls *dirListing) error {
	if !ls.hasSkipped {
		return nil
	}
	b, err := vfs.ReadFile(l.fs, filepath.Join(l.cfg.Dir, skippedName))
	if err != nil {
		return l.wrapError("read the skipped offsets", err)
	}
	from, incarnation, fromErr := parseOffsetFile(b[:len(b)/2], skippedMagic)
	to, _, toErr := parseOffsetFile(b[len(b)/2:], skippedMagic)
	if fromErr == nil && toErr == nil && incarnation == l.cfg.Incarnation && to <= l.Next() {
		l.removedRun = skippedRun{from, to}
	} else {
		ls.temps = append(ls.temps, skippedName)
	}
	return nil
}
