package pglog

import (
	"context"
	"time"
)

// open creates the stream in the database if necessary, reads its end offset and creates the local shard.
func (l *Log) open(ctx context.Context, p *pool) error {
	ctx, cancel := context.WithTimeout(ctx, l.db.cfg.StatementTimeout+time.Second)
	defer cancel()
	_, err := p.Exec(ctx, "SELECT felix.open_stream($1, $2)", l.cfg.Stream, int64(l.cfg.First))
	p.resetIfReadOnly(err)
	if err != nil && !isWriteDenied(err) { // a read-only broker continues; the next read verifies that the stream has reached cfg.First
		return err
	}
	pg, rerr := p.read(ctx, l.cfg.Stream, 0, 0, 1, 1, 0)
	switch {
	case rerr != nil:
		return rerr
	case pg.dropped:
		return ErrNoStream
	case pg.next < l.cfg.First:
		return &BehindError{Stream: l.cfg.Stream, Next: pg.next, First: l.cfg.First, Err: err}
	}
	atEnd, err := p.read(ctx, l.cfg.Stream, pg.next, pg.next, 1, 1, pg.next)
	if err != nil {
		return err
	}
	l.watermark.Store(initialWatermark(pg.next, atEnd))
	l.id.Store(pg.id)
	l.bytes.Store(pg.bytes)
	l.advanceOldest(pg.oldest)
	l.recordsEnd.Store(pg.recordsEnd)
	if err := l.openShard(pg.next); err != nil {
		return err
	}
	if l.cfg.Opened != nil {
		l.cfg.Opened()
	}
	l.setError(nil) // clear the error only now that the stream is usable
	close(l.opened) // closed last, so that waiters observe the effects of cfg.Opened
	return nil
}
