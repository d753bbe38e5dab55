package pglog

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// statement is an SQL statement and the consumer of its rows.
type statement struct {
	sql  string
	args []any
	scan func(pgx.Rows) error // nil discards the rows
}

// scanRow returns a scan function for a statement that returns one row.
func scanRow(dest ...any) func(pgx.Rows) error {
	return func(rows pgx.Rows) error {
		_, err := pgx.CollectOneRow(rows, func(row pgx.CollectableRow) (struct{}, error) { return struct{}{}, row.Scan(dest...) })
		return err
	}
}

// scanEach returns a scan function that scans each row into dest and then calls use.
func scanEach(dest []any, use func() error) func(pgx.Rows) error {
	return func(rows pgx.Rows) error {
		_, err := pgx.ForEachRow(rows, dest, use)
		return err
	}
}

// transaction sends queued statements together, so that BEGIN, the settings and COMMIT add no round trips.
type transaction struct {
	pool   *pool
	conn   *pgxpool.Conn
	queued *pgx.Batch
}

// begin acquires a connection and queues the start of a transaction. The caller must call release.
func (p *pool) begin(ctx context.Context) (*transaction, error) {
	ctx, cancel := withOwnTimeout(ctx, p.checkTimeout)
	defer cancel()
	c, err := p.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	tx := &transaction{pool: p, conn: c, queued: new(pgx.Batch)}
	tx.queue(statement{sql: "BEGIN ISOLATION LEVEL READ COMMITTED"})
	tx.queue(statement{sql: p.settingsSQL})
	return tx, nil
}

// withOwnTimeout is like context.WithTimeout, but the parent's deadline counts as a cancellation. A client's short
// deadline is no evidence of an unresponsive server.
func withOwnTimeout(parent context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(parent), timeout)
	stop := context.AfterFunc(parent, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

func (tx *transaction) queue(s statement) {
	if q := tx.queued.Queue(s.sql, s.args...); s.scan != nil {
		q.Query(s.scan)
	}
}

// flush runs the queued statements.
func (tx *transaction) flush(ctx context.Context) error {
	batch := tx.queued
	tx.queued = new(pgx.Batch)
	return tx.conn.SendBatch(ctx, batch).Close()
}

// query runs the queued statements and then s. It waits longer than the server's statement timeout.
func (tx *transaction) query(ctx context.Context, s statement) error {
	ctx, cancel := withOwnTimeout(ctx, tx.pool.statementTimeout+time.Second)
	defer cancel()
	tx.queue(s)
	return tx.flush(ctx)
}

// release rolls back an unfinished transaction and returns the connection to the pool.
func (tx *transaction) release() {
	if c := tx.conn.Conn().PgConn(); !c.IsClosed() && c.TxStatus() != 'I' {
		ctx, cancel := context.WithTimeout(tx.pool.open, pingTimeout)
		defer cancel()
		_ = c.Exec(ctx, "ROLLBACK").Close() // the pool closes a connection that is still in a transaction
	}
	tx.conn.Release()
}

// query runs a statement that stores nothing, in its own transaction.
func (p *pool) query(ctx context.Context, s statement) error {
	tx, err := p.begin(ctx)
	if err == nil {
		defer tx.release()
		tx.queue(s)
		err = tx.query(ctx, statement{sql: "COMMIT"})
	}
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("no response from the database: %w", context.Cause(ctx))
	}
	return err
}

// queryFunc is the query method of a pool or a transaction.
type queryFunc func(context.Context, statement) error

// QueryRow implements queryer.
func (f queryFunc) QueryRow(ctx context.Context, sql string, args ...any) pgx.Row {
	return rowFunc(func(dest ...any) error { return f(ctx, statement{sql, args, scanRow(dest...)}) })
}

type rowFunc func(dest ...any) error

func (f rowFunc) Scan(dest ...any) error { return f(dest...) }

// QueryRow replaces the method of the embedded pool, which would not apply the settings.
func (p *pool) QueryRow(ctx context.Context, sql string, args ...any) pgx.Row {
	return queryFunc(p.query).QueryRow(ctx, sql, args...)
}
