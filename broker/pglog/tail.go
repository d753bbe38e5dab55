package pglog

import (
	"context"
	"errors"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/base/sleep"
)

// runTailer is the goroutine that copies new records from the database to the shard. It opens the stream, retrying
// indefinitely, and then reads at each wake-up and poll interval until ctx ends.
func (l *Log) runTailer(ctx context.Context) {
	interval := l.db.cfg.PollInterval
	r := newBackoff(interval)
	for ctx.Err() == nil {
		err := l.catchUp(ctx)
		if ctx.Err() != nil {
			return
		}
		l.setError(err)
		wait := jittered(interval, l.db.cfg.Jitter)
		if err != nil {
			wait = r.NextBackOff()
		} else {
			r.Reset()
		}
		if sleep.UntilWoken(ctx, wait, l.wakeup) != nil {
			return
		}
	}
}

// catchUp feeds all new records to the shard.
func (l *Log) catchUp(ctx context.Context) (err error) {
	for more := true; more && ctx.Err() == nil; {
		read := l.nextRead.Swap(newTailRead())
		more, err = l.advance(ctx)
		read.err = err
		close(read.done)
	}
	return err
}

// advance opens the stream if necessary and feeds one page to the shard. It reports whether more records may follow.
func (l *Log) advance(ctx context.Context) (more bool, err error) {
	p, err := l.db.borrowPool()
	if err != nil {
		return false, err
	}
	defer p.release()
	if l.shard.Load() == nil {
		if err := l.open(ctx, p); err != nil {
			return false, l.handleReadError(ctx, err)
		}
	}
	if more, err = l.feedPage(ctx, p); err != nil {
		return false, l.handleReadError(ctx, err)
	}
	return more, nil
}

// handleReadError requests a health check if the database may have caused err, and returns the error to report.
func (l *Log) handleReadError(ctx context.Context, err error) error {
	if !isPersistent(err) && ctx.Err() == nil {
		l.db.reportFailure()
	}
	return explainPooler(err)
}

// isPersistent reports whether err is caused by the stream's data, so that reconnecting would not help.
func isPersistent(err error) bool {
	_, large := errors.AsType[*RecordTooLargeError](err)
	_, behind := errors.AsType[*BehindError](err)
	return isRollback(err) || large || behind || errors.Is(err, ErrNoStream)
}

func isRollback(err error) bool {
	_, is := errors.AsType[*WentBackError](err)
	return is
}

// feedPage reads one page and feeds it to the shard. It reports whether more records may follow.
func (l *Log) feedPage(ctx context.Context, p *pool) (more bool, err error) {
	s, prev := l.shard.Load(), l.watermark.Load()
	pg, err := p.read(ctx, l.cfg.Stream, prev.mark, maxOffset, pageRows, pageBytes, prev.mark)
	if err != nil {
		return false, err
	}
	l.id.Store(pg.id)
	l.bytes.Store(pg.bytes)
	l.db.cfg.Metrics.Reads.Inc()
	l.db.cfg.Metrics.Rows.Add(float64(pg.records))
	if err := l.checkRollback(s, prev, pg); err != nil {
		return false, err
	}
	l.advanceOldest(pg.oldest)
	l.recordsEnd.Store(max(l.recordsEnd.Load(), pg.recordsEnd))
	// If retention removed records before the tailer read them, subscribers receive a gap.
	if oldest := min(pg.oldest, pg.next); oldest > prev.mark {
		if err := s.Jump(oldest); err != nil {
			return false, err
		}
	}
	var one [1]wire.Records
	for i := range pg.runs {
		one[0] = pg.runs[i].records
		if err := s.Feed(pg.runs[i].base, pg.runs[i].firstTime, one[:]); err != nil {
			return false, err
		}
	}
	l.watermark.Store(prev.advance(pg, s.Mark()))
	if pg.tooLarge != nil {
		return false, pg.tooLarge
	}
	if pg.dropped {
		return false, ErrNoStream
	}
	if pg.to > s.Mark() { // advance past offsets that the database skipped, which never get records
		if err := s.Feed(pg.to, 0, nil); err != nil {
			return false, err
		}
		l.watermark.Store(prev.advance(pg, s.Mark()))
	}
	return pg.to < pg.next, nil
}

// checkRollback returns a *WentBackError if the database has lost records that subscribers have read. The stream is
// accepted again once it reaches prev.mark without a conflicting record. The shard's tail ring is then discarded, so
// that new subscribers do not receive the lost records.
func (l *Log) checkRollback(s *stream.Shard, prev *watermark, pg *page) error {
	err := prev.check(l.cfg.Stream, pg)
	if err == nil && l.rolledBack && prev.trimmed(pg) {
		err = &WentBackError{Stream: l.cfg.Stream, Seen: prev.mark, Next: pg.next, Other: true}
	}
	switch {
	case err != nil:
		l.rolledBack = true
		l.db.pages.evict(l)
		return err
	case l.rolledBack:
		l.rolledBack = false
		return s.Jump(prev.mark)
	}
	return nil
}

func (l *Log) advanceOldest(oldest uint64) {
	oldest = max(oldest, l.cfg.First)
	if oldest > l.oldest.Load() {
		l.oldest.Store(oldest)
	}
}
