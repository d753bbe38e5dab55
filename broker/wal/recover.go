package wal

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
)

// Recovery describes the state in which Open found the log.
type Recovery struct {
	Files    int
	Batches  uint64
	Bytes    int64
	Journals []string // sorted keys with unreleased records; the caller must Forget those that it no longer uses
	Entries  []string // sorted keys of non-empty entry stores; the caller must Forget unused ones
	Cut      *Cut     // the torn tail, or nil if there was none
	ReadOnly error    // the reason that appends currently fail, or nil
}

// Cut describes a torn tail: the remains of a commit that a crash interrupted. None of it was reported as durable.
type Cut struct {
	File   string
	Pos    int64
	Bytes  int64
	Reason string
}

// recover initializes the log from its directory and repairs it. It runs before the log's goroutines start.
func (l *Log) recover() (Recovery, error) {
	var rec Recovery
	ls, err := listDir(l.fs, l.cfg.Dir)
	if err != nil {
		return rec, err
	}
	l.mu.Lock()
	err = l.readFiles(ls.files, &rec)
	l.mu.Unlock()
	if err != nil {
		return rec, err
	}
	l.removeTemps(ls.temps)
	l.pendingRepair.createDir = l.active == nil
	l.dirSyncNeeded = true // the previous process may have crashed before it synced the last file's name
	if err := l.runRepair(); err != nil {
		rec.ReadOnly = err
	} else if l.active != nil {
		if err := l.syncDirIfNeeded(); err != nil {
			rec.ReadOnly = err
		}
	}
	if l.active == nil && rec.ReadOnly == nil {
		l.nextBatch = 1
		if err := l.roll(); err != nil {
			rec.ReadOnly = err
		}
	}
	l.plannedEnd = l.cfg.FileBytes
	if l.active != nil {
		l.plannedEnd = l.active.end.Load()
	}
	l.summarizeRecovery(&rec)
	return rec, nil
}

func (l *Log) summarizeRecovery(rec *Recovery) {
	rec.Files = len(l.files)
	for _, f := range l.files {
		rec.Bytes += f.end.Load()
	}
	for key, j := range l.journals {
		if j.highest > j.released {
			rec.Journals = append(rec.Journals, key)
		}
	}
	for key, e := range l.stores {
		if e.last.Load() > 0 {
			rec.Entries = append(rec.Entries, key)
		}
	}
	slices.Sort(rec.Journals)
	slices.Sort(rec.Entries)
	if rec.Cut != nil {
		l.log.Warn("write-ahead log: ignoring torn tail", "file", rec.Cut.File, "pos", rec.Cut.Pos, "bytes", rec.Cut.Bytes, "reason", rec.Cut.Reason)
	}
	if rec.ReadOnly != nil {
		l.log.Error("write-ahead log opened read-only", "dir", l.cfg.Dir, "err", rec.ReadOnly)
	}
}

// readFiles opens the files, verifies that they form one contiguous log and applies their records.
func (l *Log) readFiles(numbers []uint64, rec *Recovery) error {
	l.pendingRepair = &repair{}
	l.nextBatch = 1
	var logID [16]byte
	for i, number := range numbers {
		if i > 0 && number != numbers[i-1]+1 {
			return &CorruptionError{File: l.path(number - 1), Reason: fmt.Sprintf("file is missing between files %d and %d", numbers[i-1], number)}
		}
		h, err := l.openFile(number)
		if err != nil {
			return err
		}
		if i == 0 {
			logID, l.nextBatch = h.logID, h.firstBatch
		}
		if h.logID != logID {
			return fmt.Errorf("%w: %s belongs to log %x, expected %x", ErrFormat, l.path(number), h.logID, logID)
		}
	}
	l.id = logID
	if len(numbers) == 0 {
		if _, err := io.ReadFull(l.cfg.random, l.id[:]); err != nil {
			return fmt.Errorf("wal: random: %w", err)
		}
		return nil
	}
	var sc *scanner
	for i, f := range l.files {
		var err error
		if sc, err = l.readFile(f, rec); err != nil {
			return err
		}
		if i < len(l.files)-1 && sc.next != l.files[i+1].firstBatch {
			return &CorruptionError{File: f.path, Pos: sc.pos, Reason: fmt.Sprintf("%s, but the next file begins with batch %d, not %d", sc.reason, l.files[i+1].firstBatch, sc.next)}
		}
	}
	l.active = l.files[len(l.files)-1]
	l.lastFile = l.active.number
	return l.classifyTail(sc, rec)
}

func (l *Log) openFile(number uint64) (fileHeader, error) {
	f := &file{number: number, path: l.path(number), pins: make(map[owner]uint64)}
	handle, err := l.fs.OpenFile(f.path, os.O_RDONLY, 0)
	if err != nil {
		return fileHeader{}, l.wrapError("open "+f.path, err)
	}
	f.reader = handle
	l.files = append(l.files, f)
	h, err := readFileHeader(handle, number)
	if err != nil {
		return h, err
	}
	f.seed, f.firstBatch = h.seed(), h.firstBatch
	if f.size, err = handle.Size(); err != nil {
		return h, l.wrapError("open "+f.path, err)
	}
	if f.size > math.MaxUint32 {
		return h, fmt.Errorf("%w: %s has %d bytes", ErrFormat, f.path, f.size)
	}
	return h, nil
}

// readFile applies the records of f up to its first unreadable batch, and returns the scanner at that position.
func (l *Log) readFile(f *file, rec *Recovery) (*scanner, error) {
	sc := &scanner{window: readWindow{f: f.reader, size: f.size}, path: f.path, seed: f.seed, pos: fileHeaderLen, next: l.nextBatch}
	if f.firstBatch != l.nextBatch {
		return nil, &CorruptionError{File: f.path, Reason: fmt.Sprintf("the file begins with batch %d, expected %d", f.firstBatch, l.nextBatch)}
	}
	owners := make(ownersByID)
	for {
		ok, err := sc.readBatch(func(r *record) error { return l.applyRecordLocked(owners, f, r) })
		if err != nil {
			if _, corrupt := errors.AsType[*CorruptionError](err); corrupt {
				return nil, err
			}
			return nil, l.wrapError("read "+f.path, err)
		}
		if !ok {
			f.end.Store(sc.pos)
			l.nextBatch = sc.next
			return sc, nil
		}
		rec.Batches++
	}
}

func (l *Log) applyRecordLocked(owners ownersByID, f *file, r *record) error {
	if r.kind == kindDeclare {
		if r.typ == spaceJournal {
			owners[r.id] = l.journalLocked(string(r.data))
		} else {
			owners[r.id] = l.entriesLocked(string(r.data))
		}
		return nil
	}
	switch o := owners[r.id].(type) {
	case *Journal:
		switch r.kind {
		case kindJournal:
			o.highest = max(o.highest, r.second)
			o.recovered = append(o.recovered, journalRef{file: f, next: r.second, pos: uint32(r.pos), size: uint32(r.size)})
			f.pinLocked(o, r.second)
			return nil
		case kindRelease:
			o.released = max(o.released, r.first)
			for len(o.recovered) > 0 && o.recovered[0].next <= r.first {
				o.recovered = o.recovered[1:]
			}
			return nil
		case kindDiscard:
			o.discardLocked()
			return nil
		case kindForget:
			l.forgetLocked(o)
			o.recovered = nil
			delete(owners, r.id)
			return nil
		default:
		}
	case *Entries:
		switch r.kind {
		case kindEntry:
			err := o.recoverEntryLocked(r.first, entryRef{file: f, pos: uint32(r.pos), size: uint32(r.size)})
			f.pinLocked(o, r.first)
			return err
		case kindTruncateFrom:
			o.removeFromLocked(r.first)
			return nil
		case kindTruncateTo:
			o.removeTo(r.first)
			return nil
		case kindForget:
			l.forgetLocked(o)
			o.removeTo(math.MaxUint64)
			delete(owners, r.id)
			return nil
		default:
		}
	default:
		return errUnknownID
	}
	return errBadRecord
}

// classifyTail classifies the bytes after the last valid batch as a clean end, a torn tail or corruption. Unless it
// finds corruption, it schedules the rewrite of the last valid batch (see repair).
func (l *Log) classifyTail(sc *scanner, rec *Recovery) error {
	later, err := sc.hasLaterBatch()
	if err != nil {
		return l.wrapError("read "+sc.path, err)
	}
	if later {
		return &CorruptionError{File: sc.path, Pos: sc.pos, Reason: sc.reason + ", but a later batch shows that it was already durable"}
	}
	if sc.tornBytes > 0 {
		rec.Cut = &Cut{File: sc.path, Pos: sc.pos, Bytes: sc.tornBytes, Reason: sc.reason}
	}
	if sc.prevPos > 0 {
		l.pendingRepair = &repair{pos: sc.prevPos, size: sc.pos - sc.prevPos}
	}
	return nil
}
