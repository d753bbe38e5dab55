package pglog

import (
	"context"
	"log/slog"
	"time"
)

const (
	// retainEvery is how often a broker looks whether records may go; of several one does it.
	retainEvery = 30 * time.Second
	// retainRows is how many one transaction removes.
	retainRows = 1000
	// retainSeldom is how many times less often somebody looks who has nothing to remove but
	// producers, or may not.
	retainSeldom = 20
)

// retain removes what is not to be kept, in bounded transactions, until ctx is over.
func (l *Log) retain(ctx context.Context) {
	every := min(retainEvery, 6*l.db.cfg.PollInterval)
	said := false
	wait := every
	for !sleep(ctx, jittered(wait, l.db.cfg.Jitter), l.retainNow) {
		limits := l.settings.Load()
		wait = every
		if limits.MaxBytes == 0 && limits.MaxAge == 0 {
			wait *= retainSeldom
		}
		err := l.trimAll(ctx)
		if ctx.Err() != nil {
			return
		}
		switch {
		case mayNot(err): // a replica may become a primary, and a role may be given more
			wait = every * retainSeldom
			if !said && (limits.MaxBytes != 0 || limits.MaxAge != 0) {
				l.log.Warn("skipping retention: the broker's role is not felix_owner, or the database is a replica", slog.Any("error", err))
			}
			said = true
		case err != nil:
			l.log.Warn("failed to remove expired records", slog.Any("error", err))
		default:
			said = false
		}
	}
}

// trimAll removes all that may go now. A database that cannot be used says so elsewhere.
func (l *Log) trimAll(ctx context.Context) error {
	for {
		p, err := l.db.ready()
		if err != nil || l.shard.Load() == nil || l.unfit() != nil { // nothing goes of a log that may be another
			return nil //nolint:nilerr // documented
		}
		n, err := l.trim(ctx, p)
		if err != nil {
			return err
		}
		l.db.cfg.Metrics.Trimmed.Add(float64(n))
		if n > 0 {
			l.wake() // what is the oldest now
		}
		if n < retainRows {
			return nil
		}
	}
}

func (l *Log) trim(ctx context.Context, p *pool) (n int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, l.db.cfg.StatementTimeout+time.Second)
	defer cancel()
	if err := p.upkeep.enter(ctx); err != nil {
		return 0, err
	}
	defer p.upkeep.leave()
	limits := l.settings.Load()
	var maxBytes *int64
	var maxAge *time.Duration
	if limits.MaxBytes > 0 {
		maxBytes = &limits.MaxBytes
	}
	if limits.MaxAge > 0 {
		maxAge = &limits.MaxAge
	}
	err = p.QueryRow(ctx, "SELECT felix.trim_stream($1, $2, $3, $4)", l.cfg.Stream, maxBytes, maxAge, retainRows).Scan(&n)
	p.resetIfReadOnly(err)
	return n, err
}
