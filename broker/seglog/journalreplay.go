package seglog

import (
	"errors"
	"fmt"
	"hash/crc32"
	"os"

	"felix.dev/felix/broker/vfs"
)

type journalSummary struct {
	next    uint64 // end of the contiguous records in the segments and the journal together
	stable  uint64 // offset below which all records are known to have been durable in the segments
	highest uint64 // end of the journal's highest record
}

// scanJournal summarizes the journal's records for the last segment s, whose own records end at the given offset.
// Records after missing offsets were never reported as durable: the missing append bypassed the journal and was lost.
func (l *Log) scanJournal(s *segment, end uint64) (journalSummary, error) {
	journaled := journalSummary{next: end, highest: end}
	if l.cfg.Journal == nil {
		return journaled, nil
	}
	err := l.cfg.Journal.Replay(func(from, next uint64, data []byte) error {
		if next <= s.base {
			return nil // the append belongs to an earlier segment, which was synced completely
		}
		return forEachJournaledRecord(s, from, next, data, func(h *recordHeader, _ []byte) error {
			journaled.stable = max(journaled.stable, h.stable)
			journaled.highest = max(journaled.highest, h.next())
			if h.base <= journaled.next {
				journaled.next = max(journaled.next, h.next())
			}
			return nil
		})
	})
	if err != nil {
		return journaled, l.wrapError("read journal", err)
	}
	return journaled, nil
}

// journalFloor raises floor to the end of the journal's records, for a log without segments. A segment's name
// is durable before any of its records is journaled, so such records prove that a segment is missing.
func (l *Log) journalFloor(floor uint64) (uint64, error) {
	if l.cfg.Journal == nil {
		return floor, nil
	}
	err := l.cfg.Journal.Replay(func(_, next uint64, _ []byte) error {
		floor = max(floor, next)
		return nil
	})
	if err != nil {
		return floor, l.wrapError("read journal", err)
	}
	return floor, nil
}

var errJournalMismatch = errors.New("journal records do not match the log's last segment")

// forEachJournaledRecord verifies the records of one journaled append to s and calls f with each encoded record.
func forEachJournaledRecord(s *segment, from, next uint64, data []byte, f func(h *recordHeader, record []byte) error) error {
	for len(data) > 0 {
		h, err := parseRecordHeader(data, s.seed)
		if err == nil && (h.base != from || h.size() > len(data)) {
			err = errNotContiguous
		}
		if err == nil && crc32.Checksum(data[h.headerLen():h.size()], castagnoli) != h.bodyCRC {
			err = errBodyCRC
		}
		if err != nil {
			return fmt.Errorf("%w: offset %d: %w", errJournalMismatch, from, err)
		}
		h.noteBody(data[h.headerLen():h.size()])
		if err := f(&h, data[:h.size()]); err != nil {
			return err
		}
		from, data = h.next(), data[h.size():]
	}
	if from != next {
		return fmt.Errorf("%w: ends at offset %d, expected %d", errJournalMismatch, from, next)
	}
	return nil
}

// restoreFromJournal copies the records that exist only in the journal to their original positions in the last segment.
// The copy cannot be deferred, because the records were acknowledged and the owner must receive them during Open.
// runRepair syncs them later.
func (l *Log) restoreFromJournal(s *segment, r *repair, rec *Recovery) error {
	f, err := l.fs.OpenFile(s.path, os.O_RDWR, 0)
	if err != nil {
		return l.wrapNonFatal("open segment", err)
	}
	if err := l.writeJournaled(f, s, r, rec); err != nil {
		return errors.Join(l.wrapNonFatal("replay journal", err), f.Close())
	}
	if err := f.Close(); err != nil {
		return l.wrapNonFatal("replay journal", err)
	}
	return nil
}

func (l *Log) writeJournaled(f vfs.File, s *segment, r *repair, rec *Recovery) error {
	if r.truncate {
		if err := f.Truncate(s.end.Load()); err != nil {
			return err
		}
	}
	next := l.next.Load()
	err := l.cfg.Journal.Replay(func(from, upTo uint64, data []byte) error {
		if upTo <= next {
			return nil
		}
		return forEachJournaledRecord(s, from, upTo, data, func(h *recordHeader, record []byte) error {
			if h.base != next {
				return nil // the record is already in the segment, or follows missing records
			}
			pos := s.end.Load()
			if _, err := f.WriteAt(record, pos); err != nil {
				return err
			}
			end := pos + int64(len(record))
			s.idx.add(h, pos, end, l.cfg.IndexEvery)
			s.end.Store(end)
			next = h.next()
			rec.Journaled++
			if l.cfg.OnRecover != nil {
				l.deliverRecovered(h.record(record[h.headerLen():]))
			}
			return nil
		})
	})
	if err != nil {
		return err
	}
	l.next.Store(next)
	r.truncate = false
	return nil
}
