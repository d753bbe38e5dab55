package seglog

import (
	"fmt"
	"time"
)

// Verdict is the overall result of an inspection.
type Verdict uint8

const (
	// VerdictClean means that the log needs no repair.
	VerdictClean Verdict = iota
	// VerdictRepairable means that Open can repair the log without losing committed records.
	VerdictRepairable
	// VerdictRefused means that Open rejects the log or opens it read-only.
	VerdictRefused
)

func (v Verdict) String() string {
	switch v {
	case VerdictClean:
		return "clean"
	case VerdictRepairable:
		return "repairable"
	case VerdictRefused:
		return "refused"
	}
	return fmt.Sprintf("verdict %d", uint8(v))
}

// Report is the result of Inspect.
type Report struct {
	Dir         string
	Verdict     Verdict
	Incarnation [16]byte
	Oldest      uint64
	Next        uint64 // offset after the last record that a sequential reader can reach
	Records     uint64
	Bytes       int64 // size of the records and headers, excluding preallocated space
	Segments    []SegmentReport
	Compaction  CompactionMarks
	Problem     *Problem // the first corruption, otherwise a torn tail, otherwise nil
	Notes       []string // harmless anomalies, such as leftover files
}

// SegmentReport is the result of Inspect for one segment file.
type SegmentReport struct {
	Base, Next     uint64
	Records        uint64
	Hidden         uint64 // number of control records, included in Records
	Bytes          int64  // size up to the end of the last record
	FileBytes      int64
	Oldest, Newest time.Time // earliest and latest record time; zero if there are no records
	IndexOK        bool      // whether the index is valid; always true for the active segment
	StateOK        bool      // whether the state snapshot is valid; a log's first segment has none
	Problem        *Problem
}

// Problem describes where and why a log is unreadable.
type Problem struct {
	Segment uint64 // base offset of the affected segment
	Pos     int64
	Offset  uint64
	Reason  string
	Torn    bool // true for a torn tail, which Open truncates; false for corruption
}

func (p *Problem) String() string {
	kind := "corrupt"
	if p.Torn {
		kind = "torn"
	}
	return fmt.Sprintf("segment %s %s at byte %d (offset %d): %s", segmentName(p.Segment), kind, p.Pos, p.Offset, p.Reason)
}
