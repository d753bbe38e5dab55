package pglog

import (
	"context"
	"log/slog"
	"time"

	"felix.dev/felix/internal/base/background"
	"felix.dev/felix/internal/base/sleep"
)

const (
	// maxRetentionInterval caps the interval between retention runs, before retainIdleFactor applies. If several
	// brokers start a run at the same time, only one of them deletes records.
	maxRetentionInterval = 30 * time.Second
	// retentionBatchRows limits the records that one transaction deletes. Further transactions delete the rest.
	retentionBatchRows = 1000
	// retainIdleFactor lengthens the retention interval when there is little to do: the broker has no write access, or
	// the stream has no retention limits and only its producer state can expire.
	retainIdleFactor = 20
)

// runRetention applies the retention limits periodically until ctx ends.
func (l *Log) runRetention(ctx context.Context) {
	interval := min(maxRetentionInterval, 6*l.db.cfg.PollInterval)
	subject := "PostgreSQL stream " + l.cfg.Stream
	defer l.db.cfg.Background.Forget(subject)
	warned := false
	wait := interval
	for sleep.UntilWoken(ctx, jittered(wait, l.db.cfg.Jitter), l.retainNow) == nil {
		limits := l.settings.Load()
		wait = interval
		if limits.MaxBytes == 0 && limits.MaxAge == 0 {
			wait *= retainIdleFactor
		}
		err := l.trimAll(ctx)
		if ctx.Err() != nil {
			return
		}
		if !isWriteDenied(err) { // a role without write access is a supported setup
			l.db.cfg.Background.Report(background.Retention, subject, err)
		}
		switch {
		case isWriteDenied(err): // keep trying, because a replica can be promoted and a role can gain privileges
			wait = interval * retainIdleFactor
			if !warned && (limits.MaxBytes != 0 || limits.MaxAge != 0) {
				l.log.Warn("skipping retention: the broker's role is not felix_owner, or the database is a replica", slog.Any("error", err))
			}
			warned = true
		case err != nil:
			l.log.Warn("failed to remove expired records", slog.Any("error", err))
		default:
			warned = false
		}
	}
}

// trimAll deletes all expired records, in transactions of limited size. It skips an unusable database or stream, whose
// error is reported elsewhere.
func (l *Log) trimAll(ctx context.Context) error {
	for {
		if l.shard.Load() == nil || l.writeError() != nil { // never trim after a possible database rollback
			return nil //nolint:nilerr // the health check reports the error
		}
		n, err := l.trim(ctx)
		if err != nil {
			return err
		}
		l.db.cfg.Metrics.Trimmed.Add(float64(n))
		if n > 0 {
			l.wake() // the tailer picks up the new oldest offset
		}
		if n < retentionBatchRows {
			return nil
		}
	}
}

func (l *Log) trim(ctx context.Context) (int64, error) {
	p, err := l.db.borrowPool()
	if err != nil {
		return 0, err
	}
	defer p.release()
	limits := l.settings.Load()
	var maxBytes *int64
	var maxAge *time.Duration
	if limits.MaxBytes > 0 {
		maxBytes = &limits.MaxBytes
	}
	if limits.MaxAge > 0 {
		maxAge = &limits.MaxAge
	}
	var n int64
	args := []any{l.cfg.Stream, maxBytes, maxAge, retentionBatchRows}
	if err := p.writeOne(ctx, p.retention, statement{"SELECT felix.trim_stream($1, $2, $3, $4)", args, scanRow(&n)}); err != nil {
		return 0, err
	}
	return n, nil
}
