package seglog

import (
	"slices"

	"felix.dev/felix/broker/vfs"
)

// Extent describes a log as far as its file names reveal it.
type Extent struct {
	Segments int
	// First and Last are the base offsets of the oldest and newest segment.
	First, Last uint64
	// Continued reports that a segment once followed the newest one.
	Continued bool
}

// Survey lists a log's directory, which need not exist.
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

// Scan is Inspect that also passes each readable record to visit, whose frame is valid only during
// the call. After corruption it continues with the next segment. It ends with the records that
// recovery would take from the journal, which may be nil.
func Scan(fsys vfs.FS, dir string, journal Journal, visit func(Record) error) (Report, error) {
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
		return eachJournaled(s, from, upTo, data, func(h *recordHeader, record []byte) error {
			if h.base != next {
				return nil
			}
			next = h.next()
			return visit(h.record(record[h.headerLen():]))
		})
	})
}
