package seglog

import (
	"math"

	"felix.dev/felix/broker/internal/base/batchzip"
	"felix.dev/felix/broker/internal/base/timeindex"
	"felix.dev/felix/broker/wire"
)

// SkipAppended passes the highest timestamp of the records from p.From up to next to p, without I/O, and returns their
// size. ok is false if the log has no summary of them. Offsets must ascend from call to call.
func (l *Log) SkipAppended(p *timeindex.Page) (next uint64, bytes int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.recentTimes.Skip(p)
}

// noteTimestamps summarizes a successful append. The caller holds appendMu.
func (l *Log) noteTimestamps(recs []Record, bytes int64) {
	highest := int64(math.MinInt64)
	for i := range recs {
		millis, ok := recs[i].highestTimestamp()
		if !ok {
			return
		}
		highest = max(highest, millis)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.recentTimes.Add(recs[0].Base, recs[len(recs)-1].Next(), highest, bytes)
}

// highestTimestamp is wire.HighestTimestamp for any record. ok is false if the record would have to be decompressed.
func (r *Record) highestTimestamp() (millis int64, ok bool) {
	switch {
	case r.Kind != KindEvents:
		return math.MinInt64, r.Kind != KindSparse
	case !r.Compressed:
		return wire.HighestTimestamp(r.Frame, r.TimeMicros)
	}
	b, err := batchzip.Parse(r.Frame)
	return b.HighestTimestamp(r.TimeMicros), err == nil
}
