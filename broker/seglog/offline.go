package seglog

import (
	"slices"

	"felix.dev/felix/broker/vfs"
)

// Extent describes a log's segments, based only on their file names.
type Extent struct {
	Segments int
	// First and Last are the base offsets of the oldest and newest segment.
	First, Last uint64
	// Continued reports that the newest segment once had a successor, which is now missing.
	Continued bool
}

// Survey describes the segments in a log's directory without opening them. A missing directory has no segments.
func Survey(fsys vfs.FS, dir string) (Extent, error) {
	ls, err := listDir(fsys, dir)
	n := len(ls.segments)
	if n == 0 {
		return Extent{}, err
	}
	last := ls.segments[n-1]
	// Only closed segments have an index.
	return Extent{Segments: n, First: ls.segments[0], Last: last, Continued: slices.Contains(ls.indexes, last)}, nil
}

// Scan verifies a log like Inspect and passes each readable record to the visit callback. The record's frame is valid
// only during the call. After corruption, Scan continues with the next segment. If journal is not nil, Scan finally
// visits the records that recovery would restore from it.
func Scan(fsys vfs.FS, dir string, journal Journal, visit func(Record) error) (Report, error) {
	return ScanStored(fsys, dir, journal, func(r Record) error {
		plain, err := r.Expand()
		if err != nil {
			return err
		}
		return visit(plain)
	})
}

// ScanStored is like Scan, but does not expand compressed batches.
func ScanStored(fsys vfs.FS, dir string, journal Journal, visit func(Record) error) (Report, error) {
	report, err := inspect(fsys, dir, visit)
	if err != nil || journal == nil || len(report.Segments) == 0 {
		return report, err
	}
	last := report.Segments[len(report.Segments)-1]
	s, next := &segment{seed: seedOf(report.Incarnation, last.Base)}, last.Next
	return report, journal.Replay(func(from, upTo uint64, data []byte) error {
		if upTo <= next || from > next {
			return nil
		}
		return forEachJournaledRecord(s, from, upTo, data, func(h *recordHeader, record []byte) error {
			if h.base != next {
				return nil
			}
			next = h.next()
			return visitParts(h.record(record[h.headerLen():]), visit)
		})
	})
}
