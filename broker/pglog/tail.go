package pglog

import (
	"context"
	"errors"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// run is the tailer. It opens the stream, retrying indefinitely, and then feeds the shard at each wake-up and poll
// interval until ctx ends.
func (l *Log) run(ctx context.Context) {
	every := l.db.cfg.PollInterval
	r := newBackoff(every)
	for ctx.Err() == nil {
		err := l.step(ctx)
		if ctx.Err() != nil {
			return
		}
		l.remember(err)
		wait := jittered(every, l.db.cfg.Jitter)
		if err != nil {
			wait = r.NextBackOff()
		} else {
			r.Reset()
		}
		if sleep(ctx, wait, l.kick) {
			return
		}
	}
}

// catchUp opens the stream if necessary and feeds all new records to the shard.
func (l *Log) step(ctx context.Context) error {
	p, err := l.db.ready()
	if err != nil {
		return err
	}
	if l.shard.Load() == nil {
		if err := l.open(ctx, p); err != nil {
			return l.failed(ctx, err)
		}
	}
	for ctx.Err() == nil {
		more, err := l.feed(ctx, p)
		if err != nil {
			return l.failed(ctx, err)
		}
		if !more {
			break
		}
	}
	return nil
}

// handleReadError requests a health check if the database may have caused err, and returns the error to report.
func (l *Log) failed(ctx context.Context, err error) error {
	if !lasting(err) && ctx.Err() == nil {
		l.db.suspect()
	}
	return explainPooler(err)
}

// isPersistent reports whether err concerns the stream's data instead of the database's availability.
func lasting(err error) bool {
	_, large := errors.AsType[*RecordTooLargeError](err)
	_, behind := errors.AsType[*BehindError](err)
	return isBack(err) || large || behind || errors.Is(err, ErrNoStream)
}

func isBack(err error) bool {
	_, is := errors.AsType[*WentBackError](err)
	return is
}

// feed reads one page and feeds it to the shard. It reports whether more records may follow.
func (l *Log) feed(ctx context.Context, p *pool) (more bool, err error) {
	s, was := l.shard.Load(), l.seen.Load()
	ctx, cancel := context.WithTimeout(ctx, l.db.cfg.StatementTimeout+time.Second)
	defer cancel()
	got, err := p.read(ctx, l.cfg.Stream, was.mark, maxOffset, pageRows, pageBytes, was.mark)
	if err != nil {
		return false, err
	}
	l.id.Store(got.id)
	l.bytes.Store(got.bytes)
	l.db.cfg.Metrics.Reads.Inc()
	l.db.cfg.Metrics.Rows.Add(float64(got.records))
	if err := l.isSame(s, was, got); err != nil {
		return false, err
	}
	l.sinkTo(got.oldest)
	l.recordsEnd.Store(max(l.recordsEnd.Load(), got.recordsEnd))
	if oldest := min(got.oldest, got.next); oldest > was.mark { // retention overtook the tailer, so subscribers receive a gap
		if err := s.Jump(oldest); err != nil {
			return false, err
		}
	}
	var one [1]wire.Records
	for i := range got.runs {
		one[0] = got.runs[i].records
		if err := s.Feed(got.runs[i].base, got.runs[i].at, one[:]); err != nil {
			return false, err
		}
	}
	l.seen.Store(was.after(got, s.Mark()))
	if got.tooLarge != nil {
		return false, got.tooLarge
	}
	if got.dropped {
		return false, ErrNoStream
	}
	if got.to > s.Mark() { // skipped offsets, which will never have records
		if err := s.Feed(got.to, 0, nil); err != nil {
			return false, err
		}
		l.seen.Store(was.after(got, s.Mark()))
	}
	return got.to < got.next, nil
}

// checkRollback verifies that a page belongs to the log that subscribers have read. After a rollback, the log is
// accepted again once it reaches the watermark without a conflicting record. The tail ring is then discarded, so that
// new subscribers do not receive records that the database has lost.
func (l *Log) isSame(s *stream.Shard, was *seen, got *page) error {
	err := was.check(l.cfg.Stream, got)
	if err == nil && l.back && was.gone(got) {
		err = &WentBackError{Stream: l.cfg.Stream, Seen: was.mark, Next: got.next, Other: true}
	}
	switch {
	case err != nil:
		l.back = true
		l.db.pages.forget(l)
		return err
	case l.back:
		l.back = false
		return s.Jump(was.mark)
	}
	return nil
}

// advanceOldest raises the oldest readable offset.
func (l *Log) sinkTo(oldest uint64) {
	oldest = max(oldest, l.cfg.First)
	if oldest > l.oldest.Load() {
		l.oldest.Store(oldest)
	}
}
