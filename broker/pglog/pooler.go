package pglog

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
)

// probeWait limits the wait for a test notification. After that, the connection counts as unable to receive any.
const probeWait = 2 * time.Second

// probeSQL sends a test notification. Its commit needs a server-wide lock, which an append holds while it waits for a
// synchronous standby. The statement timeout does not apply to commits.
const probeSQL = "SELECT pg_catalog.set_config('lock_timeout', '1s', true), pg_catalog.pg_notify('felix_probe', $1)"

// SQLSTATE codes that occur when a prepared statement belongs to another server connection.
const (
	stateDuplicateStatement = "42P05"
	stateNoStatement        = "26000"
)

var errProbeNotDelivered = errors.New("a test notification did not arrive, as with a pooler in transaction mode; " +
	"connect directly or use session mode")

// probeNotifications verifies that c receives notifications. A pooler in transaction mode accepts LISTEN and then
// delivers nothing. The test is skipped for a direct connection, which is recognized by its backend process ID.
func (p *pool) probeNotifications(ctx context.Context, c *pgx.Conn) error {
	var pid int64
	if err := c.QueryRow(ctx, "SELECT pg_catalog.pg_backend_pid()", pgx.QueryExecModeExec).Scan(&pid); err != nil {
		return err
	}
	if pid == int64(c.PgConn().PID()) {
		return nil
	}
	// Use a separate channel, because a pooler leaves the LISTEN active on a server connection that other clients use.
	if _, err := c.Exec(ctx, "LISTEN felix_probe"); err != nil {
		return err
	}
	token := rand.Text()
	if err := p.query(ctx, statement{sql: probeSQL, args: []any{token}}); err != nil {
		return err
	}
	waitCtx, cancel := context.WithTimeout(ctx, probeWait)
	defer cancel()
	for {
		switch n, err := c.WaitForNotification(waitCtx); {
		case err != nil && waitCtx.Err() != nil:
			return errProbeNotDelivered
		case err != nil:
			return err
		case n.Payload == token:
			_, err = c.Exec(ctx, "UNLISTEN felix_probe")
			return err
		}
	}
}

const parameterRemedy = "remove it from the connection string, or add it to PgBouncer's ignore_startup_parameters"

// isParameterRejected reports whether PgBouncer rejected a server parameter. That error has no code of its own.
func isParameterRejected(err error) bool {
	return sqlStateOf(err) != "" && strings.Contains(err.Error(), "unsupported startup parameter")
}

// explainPooler adds the remedy to err if the cause is a connection pooler that does not support prepared statements
// or a server parameter.
func explainPooler(err error) error {
	if isParameterRejected(err) {
		return fmt.Errorf("%w; %s", err, parameterRemedy)
	}
	if state := sqlStateOf(err); state == stateDuplicateStatement || state == stateNoStatement {
		return fmt.Errorf("%w; for a pooler in transaction mode, add default_query_exec_mode=exec to the connection string", err)
	}
	return err
}
