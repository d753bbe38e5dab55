package pglog

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/jackc/pgx/v5/pgconn"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/base/sleep"
)

const (
	// overdueInterval is how often the server is asked whether an overdue commit is still running.
	overdueInterval = time.Second
	// unreplicatedKey is set in a connection's custom data if the server stopped waiting for a synchronous standby.
	unreplicatedKey = "unreplicated"
)

// noteUnreplicated recognizes the warning of a commit that another session canceled. That COMMIT still succeeds. The
// warning has no code of its own, and its text is translated.
func noteUnreplicated(c *pgconn.PgConn, n *pgconn.Notice) {
	if n.Routine == "SyncRepWaitForLSN" && n.SeverityUnlocalized == "WARNING" {
		c.CustomData()[unreplicatedKey] = true
	}
}

// write commits the statements that build runs or queues, on a connection of share. waitCtx limits the wait for the
// share, and ctx the remaining steps.
//
// A commit is never canceled, so it can continue after write has returned an error. Queued statements must therefore
// own their arguments, and the caller may read their results only after success.
func (p *pool) write(ctx, waitCtx context.Context, share connShare, build func(context.Context, *transaction) error) error {
	if p.overdue.Load() > 0 {
		return errStalled
	}
	if err := share.acquire(waitCtx); err != nil {
		return fmt.Errorf("%w (%w)", errBusy, err)
	}
	if p.overdue.Load() > 0 {
		share.release()
		return errStalled
	}
	tx, err := p.begin(ctx)
	if err != nil {
		share.release()
		return fmt.Errorf("%w: %w", errUnavailable, err)
	}
	release := func() {
		tx.release()
		share.release()
	}
	if err := build(ctx, tx); err != nil {
		release()
		return uncommitted(err)
	}

	lock := int64(xxhash.Sum64String(rand.Text())) // identifies the commit to other sessions, even behind a pooler
	deadline := time.Now().Add(p.commitTimeout)
	running, disconnect := context.WithCancel(p.open)
	done := make(chan error, 1)
	p.commits.Go(func() {
		defer disconnect()
		err := tx.commit(running, lock)
		release()
		done <- err
	})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	case <-time.After(p.commitTimeout):
	}
	p.commits.Go(func() {
		defer disconnect()
		if sleep.For(running, time.Until(deadline)) == nil {
			p.awaitOverdue(running, lock)
		}
	})
	return errUnconfirmed
}

// writeOne is like write for a single statement.
func (p *pool) writeOne(ctx context.Context, share connShare, s statement) error {
	waitCtx, cancel := context.WithTimeout(ctx, p.statementTimeout)
	defer cancel()
	err := p.write(ctx, waitCtx, share, func(_ context.Context, tx *transaction) error {
		tx.queue(s)
		return nil
	})
	p.resetIfReadOnly(err)
	return err
}

// commit runs the queued statements and commits. It takes the advisory lock last, so that a stalled upload does not
// count as a running commit.
func (tx *transaction) commit(ctx context.Context, lock int64) error {
	data := tx.conn.Conn().PgConn().CustomData()
	delete(data, unreplicatedKey)
	tx.queue(statement{sql: noTimeoutsSQL + ", pg_catalog.pg_advisory_xact_lock($1::bigint)", args: []any{lock}})
	tx.queue(statement{sql: "COMMIT"})
	err := tx.flush(ctx)
	if data[unreplicatedKey] != nil {
		return errUnconfirmed
	}
	return err
}

// awaitOverdue blocks new writes until ctx ends, or until the server has no transaction with the advisory lock. The
// latter means that the request or response was lost, or that the DSN leads to another server.
//
// The commit keeps its connection meanwhile. A server process that waits for a standby does not notice a disconnect, so
// each replacement connection would add a process.
func (p *pool) awaitOverdue(ctx context.Context, lock int64) {
	if p.overdue.Add(1) == 1 {
		p.log.Warn("rejecting publishes until a database commit finishes; check the synchronous standby")
	}
	defer p.overdue.Add(-1)
	for {
		var ended bool
		err := p.QueryRow(ctx, "SELECT pg_catalog.pg_try_advisory_xact_lock($1::bigint)", lock).Scan(&ended)
		if err == nil && ended || sleep.For(ctx, overdueInterval) != nil {
			return
		}
	}
}

// uncommitted marks the error of an operation that sent no COMMIT of a write, so that a lost connection is not reported
// as an unknown outcome.
func uncommitted(err error) error {
	if err == nil || errors.As(err, new(*stream.Error)) || sqlStateOf(err) != "" && !isConnectionFatal(err) {
		return err
	}
	return fmt.Errorf("%w: %w", errUnavailable, err)
}
