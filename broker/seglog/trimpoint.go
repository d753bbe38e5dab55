package seglog

import "time"

// TrimPoint returns the first offset that a retention of maxBytes and maxAge keeps, where
// 0 is unlimited. It removes nothing. Both limits apply to whole closed segments, but
// with all, age applies to each record, and an entirely expired active segment is rolled.
func (l *Log) TrimPoint(maxBytes int64, maxAge time.Duration, all bool) (uint64, error) {
	if all && maxAge > 0 { // TrimTo retries a failed roll
		_, _ = l.closeActive(func(w *writer) bool { return l.aged(w.seg.idx.newest, maxAge) })
	}
	l.trimMu.Lock()
	defer l.trimMu.Unlock()
	return l.retentionPoint(maxBytes, maxAge, all)
}

// retentionPoint computes TrimPoint. With an error it returns the offset it had reached.
// The caller holds trimMu.
func (l *Log) retentionPoint(maxBytes int64, maxAge time.Duration, all bool) (uint64, error) {
	oldest := l.Oldest()
	point, err := l.agePoint(oldest, maxAge, all)
	if point > oldest {
		raise(&l.expired, point)
	}
	return max(point, l.sizePoint(maxBytes)), err
}

// sizePoint returns the offset after the closed segments that exceed maxBytes, or 0.
func (l *Log) sizePoint(maxBytes int64) (point uint64) {
	segs, total := *l.segs.Load(), int64(0)
	for _, s := range segs {
		total += s.end.Load()
	}
	for ; maxBytes > 0 && total > maxBytes && len(segs) > 1; segs = segs[1:] {
		point, total = segs[1].base, total-segs[0].end.Load()
	}
	return point
}

// agePoint advances point past expired closed segments and, with all, expired records.
func (l *Log) agePoint(point uint64, maxAge time.Duration, all bool) (uint64, error) {
	segs := *l.segs.Load()
	if maxAge == 0 || len(segs) == 0 {
		return point, nil
	}
	for ; len(segs) > 1; segs = segs[1:] {
		if segs[1].base <= point {
			continue
		}
		newest, err := l.newestOf(segs[0])
		if err != nil {
			return point, err
		}
		if !l.aged(newest, maxAge) {
			break
		}
		point = segs[1].base
	}
	if !all {
		return point, nil
	}
	return l.firstRetained(segs[0], point, maxAge)
}

// headRecord caches the time of the first retained record, so that checking an idle log
// reads nothing.
type headRecord struct {
	known  bool
	offset uint64
	time   int64
}

// firstRetained scans s, starting at offset from, for the first record that has not expired.
// The scan is linear because a clock change can leave times out of order. The caller holds trimMu.
func (l *Log) firstRetained(s *segment, from uint64, maxAge time.Duration) (uint64, error) {
	if l.head.known && l.head.offset == from && !l.aged(l.head.time, maxAge) {
		return from, nil
	}
	next := l.Next()
	if from >= next || s.damaged != nil {
		return from, nil
	}
	f, ok, err := s.acquire(l.fs)
	if !ok {
		return from, err
	}
	defer s.releaseAndClose()
	e, err := l.lookup(s, f, from)
	if err != nil {
		return from, err
	}
	sc := newScanner(f, s.end.Load(), s.seed, e.pos, e.offset)
	defer sc.close()
	for from < next {
		h, _, err := sc.record()
		if err != nil { // records after corruption expire with their segment
			return from, asScanEnd(err)
		}
		if h.next() <= from {
			continue
		}
		if !l.aged(h.time, maxAge) {
			l.head = headRecord{known: true, offset: from, time: h.time}
			break
		}
		from = h.next()
	}
	return from, nil
}
