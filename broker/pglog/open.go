package pglog

import (
	"context"
	"time"
)

// open opens the stream in the database and creates its shard.
func (l *Log) open(ctx context.Context, p *pool) error {
	ctx, cancel := context.WithTimeout(ctx, l.db.cfg.StatementTimeout+time.Second)
	defer cancel()
	_, err := p.Exec(ctx, "SELECT felix.open_stream($1, $2)", l.cfg.Stream, int64(l.cfg.First))
	p.resetIfReadOnly(err)
	if err != nil && !mayNot(err) { // a read-only broker continues if the stream is already at First
		return err
	}
	got, rerr := p.read(ctx, l.cfg.Stream, 0, 0, 1, 1, 0)
	switch {
	case rerr != nil:
		return rerr
	case got.dropped:
		return ErrNoStream
	case got.next < l.cfg.First:
		return &BehindError{Stream: l.cfg.Stream, Next: got.next, First: l.cfg.First, Err: err}
	}
	now, err := p.read(ctx, l.cfg.Stream, got.next, got.next, 1, 1, got.next)
	if err != nil {
		return err
	}
	l.seen.Store(firstSeen(got.next, now))
	l.id.Store(got.id)
	l.bytes.Store(got.bytes)
	l.sinkTo(got.oldest)
	l.recordsEnd.Store(got.recordsEnd)
	if err := l.openShard(got.next); err != nil {
		return err
	}
	if l.cfg.Opened != nil {
		l.cfg.Opened()
	}
	l.remember(nil) // clear the error only now that the stream is usable
	close(l.opened) // last, so that waiters observe the effects of cfg.Opened
	return nil
}
