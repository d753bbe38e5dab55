package seglog

import (
	"slices"
	"sort"
)

// Times maps the offsets of consecutive batches to their append times.
type Times []timeChange

type timeChange struct {
	base   uint64
	micros int64
}

// Set returns t with micros as the time of all offsets at or after base. It may modify the elements of t.
func (t Times) Set(base uint64, micros int64) Times {
	for len(t) > 0 && t[len(t)-1].base >= base {
		t = t[:len(t)-1]
	}
	if len(t) > 0 && t[len(t)-1].micros == micros {
		return t
	}
	return append(t, timeChange{base, micros})
}

// At returns the time of offset in Unix microseconds, or 0 if it is unknown.
func (t Times) At(offset uint64) int64 {
	i := sort.Search(len(t), func(i int) bool { return t[i].base > offset })
	if i == 0 {
		return 0
	}
	return t[i-1].micros
}

// findNewestTime sets newestTime after recovery, from the newest segment that has records.
func (l *Log) findNewestTime() {
	for _, s := range slices.Backward(*l.segs.Load()) {
		x := s.idx
		if x == nil {
			var err error
			if x, err = readIndex(l.fs, l.path(s.base, indexSuffix), s.base, l.cfg.Incarnation); err != nil {
				if s.following.Load() == nil || s.headerErr != nil { // the log is corrupt
					continue
				}
				// Compaction deletes an index before it replaces the segment, so rebuild the index.
				if newest, err := l.newestTimeOf(s); err == nil && newest > 0 {
					l.newestTime.Store(newest)
					return
				}
				continue // fall back to an older segment, whose time is a lower bound
			}
		}
		if x.records > 0 {
			l.newestTime.Store(x.newest)
			return
		}
	}
}
