package replica

import "felix.dev/felix/broker/seglog"

// Append times never decrease, so a replica that fetches an emptied shard needs the time of its last record. A response
// without records carries that time in a placeholder before the requested offset, which earlier releases skip.

// timeInheritor is a Log that implements seglog.Log.InheritNewestTime.
type timeInheritor interface {
	InheritNewestTime(micros int64) error
}

func (s segments) InheritNewestTime(micros int64) error { return s.l.InheritNewestTime(micros) }

// addPlaceholder completes the response for the offset at which the shard ends.
func (p *page) addPlaceholder(from uint64, log *seglog.Stats) {
	if p.status == statusOK && len(p.records) == 0 && from > 0 && from == log.Next && log.NewestMicros > 0 {
		p.records = []seglog.Record{{Kind: seglog.KindGenerationStart, Base: from - 1, Count: 1, TimeMicros: log.NewestMicros}}
	}
}

// cutPlaceholder removes the placeholder from the response for an offset and returns its time, or 0 if there is none.
func (p *page) cutPlaceholder(from uint64) (micros int64) {
	if len(p.records) == 1 && p.records[0].Next() == from {
		micros, p.records = p.records[0].TimeMicros, nil
	}
	return micros
}

func (s *shard) inheritNewestTime(micros int64) error {
	if log, ok := s.log.log().(timeInheritor); ok && micros > 0 {
		return log.InheritNewestTime(micros)
	}
	return nil
}

// mayLackNewestTime reports whether an earlier install can have emptied the log and then failed to store that time.
func (f *backfill) mayLackNewestTime() bool {
	next := f.s.log.Next()
	return f.sender != "" && next == f.s.log.Oldest() && next > f.s.opening().First
}
