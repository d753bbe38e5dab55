package seglog

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"felix.dev/felix/broker/vfs"
)

// Inspect verifies every record of a log that is not open, without modifying it. It returns an error only if
// the file system fails. Problems in the log are described by the report.
func Inspect(fsys vfs.FS, dir string) (Report, error) {
	return inspect(fsys, dir, func(Record) error { return nil })
}

func inspect(fsys vfs.FS, dir string, visit func(Record) error) (Report, error) {
	if _, err := fsys.Stat(dir); err != nil {
		return Report{}, fmt.Errorf("seglog: inspect: %w", err)
	}
	ls, err := listDir(fsys, dir)
	if err != nil {
		return Report{}, err
	}
	covered, err := ls.dropCovered(fsys, dir)
	if err != nil {
		return Report{}, fmt.Errorf("seglog: inspect: %w", err)
	}
	in := &inspector{fs: fsys, listing: ls, report: Report{Dir: dir}, visit: visit}
	for _, base := range covered {
		in.addNote("%s was merged into its predecessor, and is deleted when the log is opened", segmentName(base))
	}
	if err := in.checkSegments(); err != nil {
		return in.report, err
	}
	in.noteLeftovers()
	err = in.checkCompactionMarks()
	return in.report, err
}

type inspector struct {
	fs             vfs.FS
	listing        dirListing
	report         Report
	visit          func(Record) error
	hasIncarnation bool // whether report.Incarnation has been read from a segment header
}

// addProblem records a problem that would stop a reader or Open, and updates the verdict.
func (in *inspector) addProblem(p *Problem, row *SegmentReport) {
	if row != nil && row.Problem == nil {
		row.Problem = p
	}
	if in.report.Problem == nil || (in.report.Problem.Torn && !p.Torn) {
		in.report.Problem = p
	}
	v := VerdictRefused
	if p.Torn {
		v = VerdictRepairable
	}
	in.report.Verdict = max(in.report.Verdict, v)
}

func (in *inspector) addNote(format string, args ...any) {
	in.report.Notes = append(in.report.Notes, fmt.Sprintf(format, args...))
}

func (in *inspector) checkSegments() error {
	bases := in.listing.segments
	for i, base := range bases {
		if err := in.checkSegment(i, base); err != nil {
			return err
		}
	}
	if len(bases) == 0 {
		if floor := in.durableFloor(); floor > 0 {
			in.addProblem(&Problem{Reason: fmt.Sprintf("no segments found, but the log previously reached offset %d", floor)}, nil)
		}
		return nil
	}
	in.report.Oldest = max(in.report.Oldest, bases[0])
	for i := range in.report.Segments {
		row := &in.report.Segments[i]
		in.report.Records += row.Records
		in.report.Bytes += row.Bytes
		in.report.Next = row.Next
		if row.Problem != nil && !row.Problem.Torn {
			break // a sequential reader cannot reach later segments
		}
	}
	return nil
}

// durableFloor returns the offset below which all records are known to have been durable.
func (in *inspector) durableFloor() uint64 {
	floor := uint64(0)
	if in.listing.hasDurableMark {
		b, err := vfs.ReadFile(in.fs, filepath.Join(in.report.Dir, markName))
		next, incarnation, parseErr := parseMark(b)
		switch {
		case err != nil || parseErr != nil:
			in.addNote("%s is corrupt; the log can be opened without it", markName)
		case in.hasIncarnation && incarnation != in.report.Incarnation:
			in.addNote("%s belongs to another log", markName)
		default:
			floor = next
		}
	}
	if n := len(in.listing.indexes); n > 0 {
		if base := in.listing.indexes[n-1]; len(in.listing.segments) == 0 || base > in.listing.segments[len(in.listing.segments)-1] {
			floor = max(floor, base+1)
		}
	}
	return floor
}

func (in *inspector) checkSegment(i int, base uint64) error {
	path := pathIn(in.report.Dir, base, segmentSuffix)
	f, err := in.fs.OpenFile(path, os.O_RDONLY, 0)
	if err != nil {
		return fmt.Errorf("seglog: inspect: %w", err)
	}
	defer func() { _ = f.Close() }() // a close error on a read-only file loses nothing
	size, err := f.Size()
	if err != nil {
		return fmt.Errorf("seglog: inspect %s: %w", path, err)
	}
	row := SegmentReport{Base: base, Next: base, FileBytes: size}
	defer func() { in.report.Segments = append(in.report.Segments, row) }()

	h, err := readSegmentHeader(f, base)
	var corruption *CorruptionError
	switch {
	case errors.As(err, &corruption):
		in.addProblem(&Problem{Segment: base, Offset: base, Reason: corruption.Reason}, &row)
		return nil
	case errors.Is(err, ErrFormat):
		in.addProblem(&Problem{Segment: base, Offset: base, Reason: err.Error()}, &row)
		return nil
	case err != nil:
		return err
	case !in.hasIncarnation:
		in.report.Incarnation, in.hasIncarnation = h.incarnation, true
	case h.incarnation != in.report.Incarnation:
		in.addProblem(&Problem{Segment: base, Offset: base, Reason: fmt.Sprintf("the segment belongs to another log: incarnation %x, expected %x", h.incarnation, in.report.Incarnation)}, &row)
		return nil
	}
	if h.start.pos > size {
		in.addProblem(&Problem{Segment: base, Offset: h.start.offset, Pos: size, Reason: reasonEndsInHole}, &row)
		return nil
	}
	in.report.Oldest = max(in.report.Oldest, h.start.offset)
	last := i == len(in.listing.segments)-1
	sc := newScanner(f, size, seedOf(h.incarnation, base), h.first().pos, h.first().offset)
	defer sc.close()
	scanErr := row.countRecords(sc, in.visit)
	if scanIOError(scanErr) != nil {
		return fmt.Errorf("seglog: inspect %s: %w", path, scanErr)
	}
	row.Next, row.Bytes = sc.next, sc.pos-h.first().pos+segmentHeaderLen
	if _, err := readState(in.fs, in.report.Dir, base, h.incarnation); err == nil {
		row.StateOK = true
	}
	if last {
		return in.checkTail(sc, scanErr, &row)
	}
	following := in.listing.segments[i+1]
	if sc.next != following {
		reason := scanErr.Error()
		if errors.Is(scanErr, errEnd) {
			reason = fmt.Sprintf("the segment ends at offset %d but the next segment begins at %d", sc.next, following)
		}
		in.addProblem(&Problem{Segment: base, Pos: sc.pos, Offset: min(sc.next, following), Reason: reason}, &row)
	}
	x, err := readIndex(in.fs, pathIn(in.report.Dir, base, indexSuffix), base, h.incarnation)
	row.IndexOK = err == nil && x.next == following && x.end <= size
	if !row.IndexOK {
		in.addNote("%s has no valid index; the index is rebuilt on demand", segmentName(base))
	}
	return nil
}

func (in *inspector) checkTail(sc *scanner, scanErr error, row *SegmentReport) error {
	row.IndexOK = true
	end, err := classifyTail(sc, scanErr, row.Base, in.durableFloor())
	if err != nil {
		return fmt.Errorf("seglog: inspect segment %s: %w", segmentName(row.Base), err)
	}
	switch {
	case end.corruption != nil:
		in.addProblem(&Problem{Segment: row.Base, Pos: end.corruption.Pos, Offset: end.corruption.Offset, Reason: end.corruption.Reason}, row)
	case end.torn != nil:
		in.addProblem(&Problem{
			Segment: row.Base, Pos: end.torn.Pos, Offset: end.torn.Offset, Torn: true,
			Reason: fmt.Sprintf("%s; %d bytes will be truncated when the log is opened", end.torn.Reason, end.torn.Bytes),
		}, row)
	}
	return nil
}

// countRecords counts the scanner's remaining records in row and visits each. It returns the error that ended the scan.
func (row *SegmentReport) countRecords(sc *scanner, visit func(Record) error) error {
	for {
		h, body, err := sc.readRecord()
		if err == nil {
			err = visitParts(h.record(body), visit)
		}
		if errors.Is(err, errBadSparse) { // the readable records end before this one
			sc.pos, sc.next = sc.pos-int64(h.size()), h.base
		}
		if err != nil {
			return err
		}
		row.Records++
		if h.kind != KindEvents && h.kind != KindSparse {
			row.Hidden++
		}
		t := time.UnixMicro(h.time)
		if row.Records == 1 || t.Before(row.Oldest) {
			row.Oldest = t
		}
		if row.Records == 1 || t.After(row.Newest) {
			row.Newest = t
		}
	}
}

func (in *inspector) noteLeftovers() {
	for suffix, bases := range map[string][]uint64{indexSuffix: in.listing.indexes, stateSuffix: in.listing.states} {
		for _, base := range bases {
			if _, ok := slices.BinarySearch(in.listing.segments, base); !ok {
				in.addNote("%s belongs to no segment", filepath.Base(pathIn(in.report.Dir, base, suffix)))
			}
		}
	}
	for _, name := range in.listing.temps {
		in.addNote("%s is incomplete", name)
	}
	for _, name := range in.listing.other {
		if name != StateDirName && name != ReceiptName {
			in.addNote("%s is not part of the log", name)
		}
	}
	slices.Sort(in.report.Notes)
}
