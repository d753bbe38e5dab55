package pglog

import "github.com/jackc/pgx/v5/pgtype"

// watermark records how far a log has been served, in order to detect a rollback. It identifies the log by the append
// time of the record before mark, because two different records at one offset never have the same time in microseconds.
// A watermark is immutable.
type seen struct {
	mark uint64
	// last is that record's append time. If it is null and unsure is false, the offset has no record and never will.
	last pgtype.Int8
	// unsure is set if the offset has no record now, but retention may have removed one.
	unsure bool
}

// initialWatermark returns the watermark of a log that has just been opened.
func firstSeen(mark uint64, got *page) *seen {
	return &seen{mark: mark, last: got.known, unsure: (&seen{mark: mark}).gone(got)}
}

// check returns a *WentBackError if the log ends before the watermark or has a different record there. A missing record
// is not an error, because retention may have removed it.
func (s *seen) check(stream string, got *page) error {
	switch {
	case got.next < s.mark:
		return &WentBackError{Stream: stream, Seen: s.mark, Next: got.next}
	case got.known.Valid && !s.unsure && got.known != s.last:
		return &WentBackError{Stream: stream, Seen: s.mark, Next: got.next, Other: true}
	}
	return nil
}

// trimmed reports whether retention has removed the record that identifies the log.
func (s *seen) gone(got *page) bool { return !got.known.Valid && s.mark > 0 && got.oldest >= s.mark }

// advance returns the watermark after the page was fed to the shard up to mark.
func (s *seen) after(got *page, mark uint64) *seen {
	switch {
	case got.records > 0 && mark == got.runs[len(got.runs)-1].end():
		return &seen{mark: mark, last: pgtype.Int8{Int64: got.newest, Valid: true}}
	case mark != s.mark:
		return &seen{mark: mark, unsure: got.oldest >= mark}
	case s.unsure && got.known.Valid:
		return &seen{mark: mark, last: got.known}
	}
	return s
}
