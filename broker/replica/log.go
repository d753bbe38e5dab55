package replica

import (
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/base/iolock"
)

// Log is the shard log that a replica requires.
type Log interface {
	stream.Log
	// Err returns the error that makes appends fail, if one is known.
	Err() error
	// Sync makes all appended records durable.
	Sync() error
	// TrimTo removes the segments below an offset.
	TrimTo(offset uint64) (removed int, err error)
	// Reset discards all records and restarts the log at base.
	Reset(base uint64) error
	// TrimPoint returns the first offset that the given limits retain, as seglog.Log.TrimPoint does.
	TrimPoint(maxBytes int64, maxAge time.Duration, all bool) (uint64, error)
	// Records reads whole records starting at the given offset, as seglog.Log.Records does.
	Records(from uint64, maxBytes int, buf []byte) ([]seglog.Record, []byte, error)
}

// retentionAware is a Log that uses the retention limits to decide when to roll a segment.
type retentionAware interface {
	SetRetention(r seglog.Retention)
}

// ageAware is a Log that knows when the result of TrimPoint will advance. The age limit of any other Log is polled.
type ageAware interface {
	TrimPointTime(point uint64) (time.Time, bool)
}

// Segments adapts a seglog.Log to Log.
func Segments(l *seglog.Log) Log { return segments{stream.Segments(l), l} }

type segments struct {
	stream.Log
	l *seglog.Log
}

func (s segments) SetRetention(r seglog.Retention)   { s.l.SetRetention(r) }
func (s segments) Err() error                        { return s.l.Err() }
func (s segments) Sync() error                       { return s.l.Sync() }
func (s segments) TrimTo(offset uint64) (int, error) { return s.l.TrimTo(offset) }
func (s segments) Reset(base uint64) error           { return s.l.Reset(base) }
func (s segments) TrimPoint(maxBytes int64, maxAge time.Duration, all bool) (uint64, error) {
	return s.l.TrimPoint(maxBytes, maxAge, all)
}

func (s segments) TrimPointTime(point uint64) (time.Time, bool) { return s.l.TrimPointTime(point) }

func (s segments) Records(from uint64, maxBytes int, buf []byte) ([]seglog.Record, []byte, error) {
	return s.l.Records(from, maxBytes, buf)
}

// reopenableLog is a log that can be reopened while it is in use. A failed log rejects appends until it is
// reopened.
type reopenableLog struct {
	open    func() (Log, error)
	current atomic.Pointer[Log]

	mu     iolock.Mutex // serializes reopening and Close; held across disk I/O
	closed bool
}

func newReopenableLog(open func() (Log, error)) (*reopenableLog, error) {
	o := &reopenableLog{open: open}
	l, err := open()
	if err != nil {
		return nil, err
	}
	o.current.Store(&l)
	return o, nil
}

// reopen closes the log, ignoring any error, and opens it again.
func (o *reopenableLog) reopen() error { return o.reopenAfter(func() error { return nil }) }

func (o *reopenableLog) reopenAfter(whileClosed func() error) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.closed {
		return seglog.ErrClosed
	}
	_ = o.log().Close() // the log has already failed; unflushed records are recovered on open or fetched again
	if err := whileClosed(); err != nil {
		return err
	}
	l, err := o.open()
	if err != nil {
		return err
	}
	o.current.Store(&l)
	return nil
}

func (o *reopenableLog) log() Log { return *o.current.Load() }

func (o *reopenableLog) Append(r []seglog.Record) error    { return o.log().Append(r) }
func (o *reopenableLog) Reader(from uint64) stream.Reader  { return o.log().Reader(from) }
func (o *reopenableLog) Next() uint64                      { return o.log().Next() }
func (o *reopenableLog) Oldest() uint64                    { return o.log().Oldest() }
func (o *reopenableLog) Stats() seglog.Stats               { return o.log().Stats() }
func (o *reopenableLog) Err() error                        { return o.log().Err() }
func (o *reopenableLog) Sync() error                       { return o.log().Sync() }
func (o *reopenableLog) TrimTo(offset uint64) (int, error) { return o.log().TrimTo(offset) }
func (o *reopenableLog) Reset(base uint64) error           { return o.log().Reset(base) }
func (o *reopenableLog) TrimPoint(maxBytes int64, maxAge time.Duration, all bool) (uint64, error) {
	return o.log().TrimPoint(maxBytes, maxAge, all)
}

func (o *reopenableLog) Records(from uint64, maxBytes int, buf []byte) ([]seglog.Record, []byte, error) {
	return o.log().Records(from, maxBytes, buf)
}

func (o *reopenableLog) Overflowing() bool { return stream.IsOverflowing(o.log()) }

func (o *reopenableLog) CompactionMarks() seglog.CompactionMarks {
	return stream.CompactionMarksOf(o.log())
}

// Close closes the log permanently.
func (o *reopenableLog) Close() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.closed {
		return nil
	}
	o.closed = true
	return o.log().Close()
}
