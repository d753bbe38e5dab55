package wal

import "errors"

// rescanJournal scans the files for the records of a journal that has changed since Open. The scan is needed only in
// the rare case that a segment log is reopened while the write-ahead log stays open.
func (l *Log) rescanJournal(j *Journal) ([]journalRef, error) {
	type part struct {
		f   *file
		end int64
	}
	var parts []part
	l.mu.Lock()
	for _, f := range l.files {
		if upTo, ok := f.pins[j]; ok && j.pins(upTo) { // a pinned file cannot be dropped during the scan
			parts = append(parts, part{f, f.end.Load()})
		}
	}
	l.mu.Unlock()
	var found []journalRef
	for _, p := range parts {
		sc := &scanner{window: readWindow{f: p.f.reader, size: p.end}, path: p.f.path, seed: p.f.seed, pos: fileHeaderLen, next: p.f.firstBatch}
		matches := make(map[uint32]bool)
		for sc.pos < p.end {
			ok, err := sc.readBatch(func(r *record) error {
				switch {
				case r.kind == kindDeclare:
					matches[r.id] = r.typ == spaceJournal && string(r.data) == j.key
				case !matches[r.id]:
				case r.kind == kindJournal:
					found = append(found, journalRef{file: p.f, next: r.second, pos: uint32(r.pos), size: uint32(r.size)})
				case r.kind == kindForget, r.kind == kindDiscard:
					found = nil
				}
				return nil
			})
			if err != nil {
				if _, corrupt := errors.AsType[*CorruptionError](err); corrupt {
					return nil, err
				}
				return nil, l.wrapError("read "+p.f.path, err)
			}
			if !ok {
				return nil, &CorruptionError{File: p.f.path, Pos: sc.pos, Reason: sc.reason}
			}
		}
	}
	return found, nil
}
