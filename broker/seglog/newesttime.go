package seglog

import (
	"path/filepath"
	"slices"

	"felix.dev/felix/broker/vfs"
)

// newestMagic identifies the file that stores the newest time of an emptied log, in the layout of the durable mark.
const newestMagic = "FELIXNEW"

// findNewestTime sets newestTime after recovery, from the newest readable segment that has records.
func (l *Log) findNewestTime() {
	var newest int64
	for _, s := range slices.Backward(*l.segs.Load()) {
		if s.idx != nil { // includes the active segment, which newestTimeOf does not accept
			newest = s.idx.newest
		} else if s.following.Load() != nil && s.headerErr == nil {
			newest, _ = l.newestTimeOf(s) // after an error, an older segment's time is a lower bound
		}
		if newest > 0 {
			break
		}
	}
	l.newestTime.Store(max(newest, l.removedTime))
}

// InheritNewestTime durably raises Stats.NewestMicros to the time of a record that precedes the log's first record.
func (l *Log) InheritNewestTime(micros int64) error {
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	l.trimMu.Lock()
	defer l.trimMu.Unlock()
	if err := l.Err(); err != nil {
		return err
	}
	l.newestTime.Store(max(l.newestTime.Load(), micros))
	l.removedTime = max(l.removedTime, micros)
	return l.storeRemovedTime()
}

// rememberNewestTime stores the newest time below offset, if retention is about to delete the records of s up to there
// and no durable record follows. The caller holds trimMu.
func (l *Log) rememberNewestTime(s *segment, offset uint64) {
	if offset < l.synced.Load() {
		return
	}
	newest := l.newestTime.Load()
	if l.Next() > offset { // after a crash, the later records must be appended again with their own times
		newest = 0
		_, _ = l.findRecord(s, func(e indexEntry) bool { return e.offset < offset }, func(h *recordHeader, _ int64) bool {
			newest = max(newest, h.time)
			return h.next() >= offset
		})
	}
	l.removedTime = max(l.removedTime, newest)
	_ = l.storeRemovedTime() // retention may have to free a full disk first, so removeBefore retries
}

// storeRemovedTime makes removedTime durable. The caller holds trimMu.
func (l *Log) storeRemovedTime() error {
	if l.removedTime == l.storedTime {
		return nil
	}
	b := appendOffsetFile(nil, newestMagic, uint64(l.removedTime), l.cfg.Incarnation)
	if err := vfs.WriteFileAtomic(l.fs, filepath.Join(l.cfg.Dir, newestName), b, filePerm); err != nil {
		return l.wrapNonFatal("store the newest time", err)
	}
	l.storedTime = l.removedTime
	return nil
}

// restoreRemovedTime loads the time that storeRemovedTime stored. An invalid file is scheduled for removal.
func (l *Log) restoreRemovedTime(ls *dirListing) error {
	if !ls.hasNewest {
		return nil
	}
	b, err := vfs.ReadFile(l.fs, filepath.Join(l.cfg.Dir, newestName))
	if err != nil {
		return l.wrapError("read the newest time", err)
	}
	if micros, incarnation, err := parseOffsetFile(b, newestMagic); err == nil && incarnation == l.cfg.Incarnation {
		l.removedTime, l.storedTime = int64(micros), int64(micros)
	} else {
		ls.temps = append(ls.temps, newestName)
	}
	return nil
}
