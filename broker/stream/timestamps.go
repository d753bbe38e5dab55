package stream

import (
	"context"
	"errors"
	"math"
	"time"

	"felix.dev/felix/broker/bufpool"
	"felix.dev/felix/broker/internal/base/batchzip"
	"felix.dev/felix/broker/internal/base/timeindex"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/wire"
)

const (
	// searchTurn is how long a call of SearchTimestamp waits for other searches, and then how long it reads.
	searchTurn = 500 * time.Millisecond
	// searchPageRecords limits a page that a search reads from memory.
	searchPageRecords = 4096
)

// Timestamp returns the producer time, or the append time if the record has none, in Unix milliseconds.
func (r *Record) Timestamp() int64 {
	if r.HasProducerTime {
		return r.ProducerTime
	}
	return r.TimeMicros / 1000
}

// SearchTimestamp finds the first committed record whose Timestamp is at least millis. If millis is negative, it finds
// the first record with the highest Timestamp. After a pending result, another call continues the search.
func (s *Shard) SearchTimestamp(ctx context.Context, millis int64) (wire.TimestampMatch, error) {
	if s.store.isRemote() {
		return s.searchAppendTime(ctx, millis)
	}
	select {
	case s.searching <- struct{}{}:
		defer func() { <-s.searching }()
	case <-time.After(searchTurn):
		return wire.TimestampMatch{Pending: true}, nil
	}
	read := func(p *timeindex.Page) (uint64, int, error) { return s.readTimestamps(ctx, p) }
	for began, mark := time.Now(), s.Mark(); ; {
		oldest := s.Oldest()
		if err := s.checkCleaned(oldest); err != nil {
			return wire.TimestampMatch{}, err
		}
		if oldest < s.searchedFrom { // a replica has received older records
			s.timestamps = timeindex.Index{}
		}
		s.searchedFrom = oldest
		m, done, err := s.timestamps.Step(max(millis, timeindex.Highest), oldest, mark, read)
		if done || err != nil {
			return wire.TimestampMatch{Found: m.Found, Offset: m.Offset, Millis: m.Time}, err
		}
		if time.Since(began) >= searchTurn {
			return wire.TimestampMatch{Pending: true}, nil
		}
	}
}

// readTimestamps is the shard's timeindex.ReadFunc.
func (s *Shard) readTimestamps(ctx context.Context, p *timeindex.Page) (next uint64, bytes int, _ error) {
	if history, ok := s.store.history(); ok {
		if c := cursorOf(history.Reader(0)); c != nil {
			if next, bytes = readStoredTimestamps(c.Log(), p); next > p.From {
				return next, bytes, nil
			}
		}
	}
	records, next, err := s.read(ctx, ReadOptions{From: p.From, End: p.End, MaxRecords: searchPageRecords, MaxBytes: timeindex.PageBytes}, s.Mark())
	if trimmed, ok := errors.AsType[*CursorError](err); ok { // retention removed the offset during the search
		return max(trimmed.Available, p.From+1), 0, nil
	}
	for i := range records {
		p.Add(records[i].Offset, records[i].Timestamp())
		bytes += max(records[i].Size(), timeindex.PageBytes/searchPageRecords)
	}
	return next, bytes, err
}

// readStoredTimestamps reads whole batches. It stops silently at an error, which Shard.read then reports and repairs.
func readStoredTimestamps(log *seglog.Log, p *timeindex.Page) (next uint64, bytes int) {
	buf := bufpool.Take(timeindex.PageBytes)
	defer buf.Give()
	records, _, err := log.StoredRecords(p.From, timeindex.PageBytes, buf.B)
	if err != nil {
		return 0, 0
	}
	for i := range records {
		r := &records[i]
		if r.Base >= p.End || r.Kind == seglog.KindEvents && addTimestamps(p, r) != nil {
			break
		}
		next, bytes = r.Next(), bytes+len(r.Frame)
	}
	return next, bytes
}

// addTimestamps expands a compressed batch only if it can contain the match.
func addTimestamps(p *timeindex.Page, stored *seglog.Record) error {
	if stored.Compressed {
		b, err := batchzip.Parse(stored.Frame)
		if !b.ProducerTimes {
			b.MaxTime = stored.TimeMicros / 1000
		}
		if err != nil || p.Skip(b.MaxTime) {
			return err
		}
	}
	plain, err := stored.Expand()
	if err != nil {
		return err
	}
	f := Frame{Base: plain.Base, TimeMicros: plain.TimeMicros}
	if f.Records, err = wire.FrameRecords(plain.Frame); err != nil {
		return err
	}
	for r := range f.All() {
		p.Add(r.Offset, r.Timestamp())
	}
	return nil
}

// searchAppendTime is SearchTimestamp for a database, whose records have ascending append times and no producer times.
func (s *Shard) searchAppendTime(ctx context.Context, millis int64) (none wire.TimestampMatch, _ error) {
	if millis < 0 {
		b, err := s.Bounds(ctx)
		if err != nil || b.End == b.Oldest {
			return none, err
		}
		last, err := s.timestampAt(ctx, b.End-1)
		if !last.Found {
			return last, err
		}
		millis = last.Millis
	}
	offset, found, err := s.OffsetForTime(ctx, min(millis, math.MaxInt64/1000)*1000)
	if !found {
		return none, err
	}
	return s.timestampAt(ctx, offset)
}

// timestampAt returns the first record from offset on. The result is pending if retention has just removed the offset.
func (s *Shard) timestampAt(ctx context.Context, offset uint64) (wire.TimestampMatch, error) {
	records, _, err := s.Read(ctx, ReadOptions{From: offset, MaxRecords: 1, MaxBytes: 1})
	if _, trimmed := errors.AsType[*CursorError](err); trimmed {
		return wire.TimestampMatch{Pending: true}, nil
	}
	if len(records) == 0 {
		return wire.TimestampMatch{}, err
	}
	return wire.TimestampMatch{Found: true, Offset: records[0].Offset, Millis: records[0].Timestamp()}, nil
}
