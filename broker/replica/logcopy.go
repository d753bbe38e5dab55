package replica

import (
	"errors"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/format/logpage"
)

// copyableLog is a Log that can contain compressed batches and compacted offsets. Its methods are those of seglog.Log.
type copyableLog interface {
	logpage.Source
	AcceptCopy(source seglog.CompactionMarks, pageEnd uint64) (restart bool, err error)
}

func (s segments) RawRecords(from uint64, maxBytes int, buf []byte) ([]seglog.Record, []byte, error) {
	return s.l.RawRecords(from, maxBytes, buf)
}

func (s segments) CompactionMarks() seglog.CompactionMarks { return s.l.CompactionMarks() }

func (s segments) AcceptCopy(source seglog.CompactionMarks, pageEnd uint64) (bool, error) {
	return s.l.AcceptCopy(source, pageEnd)
}

var (
	errLogReplaced = errors.New("replica: the log was reset during the read")
	errPlainLog    = errors.New("replica: the log implementation cannot store compressed or compacted records")
)

// readStored is like logpage.Read.
func (s *shard) readStored(from uint64, maxBytes int, buf []byte) (records []seglog.Record, marks seglog.CompactionMarks, _ []byte, err error) {
	logVersion := s.logVersion.Load()
	if log, ok := s.log.log().(copyableLog); ok {
		records, marks, buf, err = logpage.Read(log, from, maxBytes, buf)
	} else {
		records, buf, err = s.log.Records(from, maxBytes, buf)
	}
	if isCorruption(err) {
		s.onCorruption(err)
	}
	if err == nil && s.logVersion.Load() != logVersion { // the marks may belong to other records
		return nil, marks, buf, errLogReplaced
	}
	return records, marks, buf, err
}

// acceptCopy is like seglog.Log.AcceptCopy.
func (s *shard) acceptCopy(p *page) (restart bool, _ error) {
	log, ok := s.log.log().(copyableLog)
	switch {
	case ok && len(p.records) > 0:
		return log.AcceptCopy(p.marks, p.records[len(p.records)-1].Next())
	case !ok && !p.plain():
		return false, errPlainLog
	}
	return false, nil
}

// StoredPage is like Records, but leaves batches compressed and sparse records packed.
func (g *Group) StoredPage(key ShardKey, from uint64, maxBytes int) (Page, error) {
	s := g.find(key)
	if s == nil {
		return Page{}, ErrNoShard
	}
	records, marks, _, err := s.readStored(from, maxBytes, nil)
	return Page{Oldest: s.Oldest(), Next: s.log.Next(), Records: records, Compaction: marks}, err
}
