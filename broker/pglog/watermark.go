package pglog

import "github.com/jackc/pgx/v5/pgtype"

// watermark records how far a log has been served, in order to detect a database rollback. It identifies the log by the
// append time of the record at offset mark-1, because two different records at one offset never have the same time in
// microseconds. A watermark is immutable.
type watermark struct {
	mark uint64
	// lastRecordTime is the append time of the record at mark-1. If it is null and maybeTrimmed is false, that offset
	// has no record and never will.
	lastRecordTime pgtype.Int8
	// maybeTrimmed is set if offset mark-1 has no record now, but retention may have removed one.
	maybeTrimmed bool
}

func initialWatermark(mark uint64, pg *page) *watermark {
	return &watermark{mark: mark, lastRecordTime: pg.markTime, maybeTrimmed: (&watermark{mark: mark}).trimmed(pg)}
}

// check returns a *WentBackError if the log ends before the watermark or has a different record there. A missing record
// is not an error, because retention may have removed it.
func (s *watermark) check(stream string, pg *page) error {
	switch {
	case pg.next < s.mark:
		return &WentBackError{Stream: stream, Seen: s.mark, Next: pg.next}
	case pg.markTime.Valid && !s.maybeTrimmed && pg.markTime != s.lastRecordTime:
		return &WentBackError{Stream: stream, Seen: s.mark, Next: pg.next, Other: true}
	}
	return nil
}

// trimmed reports whether pg shows that retention has removed the record at mark-1.
func (s *watermark) trimmed(pg *page) bool {
	return !pg.markTime.Valid && s.mark > 0 && pg.oldest >= s.mark
}

// advance returns the watermark after the page was fed to the shard up to mark.
func (s *watermark) advance(pg *page, mark uint64) *watermark {
	switch {
	case pg.records > 0 && mark == pg.runs[len(pg.runs)-1].end():
		return &watermark{mark: mark, lastRecordTime: pgtype.Int8{Int64: pg.newest, Valid: true}}
	case mark != s.mark:
		return &watermark{mark: mark, maybeTrimmed: pg.oldest >= mark}
	case s.maybeTrimmed && pg.markTime.Valid:
		return &watermark{mark: mark, lastRecordTime: pg.markTime}
	}
	return s
}
