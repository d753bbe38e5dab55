package pglog

import (
	"context"
	"errors"
)

// open creates the stream in the database if necessary, reads its end offset and creates the local shard.
func (l *Log) open(ctx context.Context, p *pool) error {
	var err error
	pg, rerr := p.read(ctx, l.cfg.Stream, 0, 0, 1, 1, 0)
	if errors.Is(rerr, ErrNoStream) || rerr == nil && pg.next < l.cfg.First { // other streams open even while writes are blocked
		err = p.writeOne(ctx, p.writes, statement{sql: "SELECT felix.open_stream($1, $2)", args: []any{l.cfg.Stream, int64(l.cfg.First)}})
		if err != nil && !isWriteDenied(err) { // a read-only broker reports what the stream lacks instead
			return err
		}
		pg, rerr = p.read(ctx, l.cfg.Stream, 0, 0, 1, 1, 0)
	}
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
