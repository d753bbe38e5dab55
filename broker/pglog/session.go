package pglog

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
)

// settingsTemplate sets the parameters that brokers rely on for one transaction, because a pooler can run each
// transaction in another session.
//
//   - The idle timeout limits how long a stalled broker can hold a lock.
//   - Without sequential and bitmap scans, plans cached while the tables were empty still use the indexes.
//   - pgx parses only these text formats of bytea and timestamps.
//   - The server reports an unreplicated commit only in a warning.
const settingsTemplate = `SELECT pg_catalog.set_config('statement_timeout', '%d', true),
	pg_catalog.set_config('idle_in_transaction_session_timeout', '5000', true),
	pg_catalog.set_config('enable_seqscan', 'off', true), pg_catalog.set_config('enable_bitmapscan', 'off', true),
	pg_catalog.set_config('bytea_output', 'hex', true), pg_catalog.set_config('DateStyle', 'ISO', true),
	pg_catalog.set_config('client_min_messages', 'warning', true)`

// durableSetting raises synchronous_commit from off to on, and keeps every other level.
const durableSetting = `,
	pg_catalog.set_config('synchronous_commit', coalesce(nullif(pg_catalog.current_setting('synchronous_commit'), 'off'), 'on'), true)`

// noTimeoutsSQL precedes the COMMIT of a write. A timeout that expires just as a commit starts would cancel its wait for
// a synchronous standby.
const noTimeoutsSQL = "SELECT pg_catalog.set_config('statement_timeout', '0', true), pg_catalog.set_config('lock_timeout', '0', true)"

// settingsSQL returns the first statement of each transaction. params has the server parameters of the DSN.
func (c *Config) settingsSQL(params map[string]string) string {
	sql := fmt.Sprintf(settingsTemplate, c.StatementTimeout.Milliseconds())
	if params["synchronous_commit"] != "" || strings.Contains(strings.ReplaceAll(params["options"], "-", "_"), "synchronous_commit=") {
		return sql
	}
	return sql + durableSetting
}

// prepare configures a new connection for the preparation of statements, which precedes their transaction and can wait
// for a table's lock.
func (c *Config) prepare(ctx context.Context, conn *pgx.Conn) error {
	return conn.PgConn().Exec(ctx, fmt.Sprintf(
		"SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL READ COMMITTED; SET statement_timeout = %d", c.StatementTimeout.Milliseconds())).Close()
}
