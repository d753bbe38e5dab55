package postgres

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"felix.dev/felix/broker/pglog"
	"felix.dev/felix/internal/testkit"
)

// dumpFirstSchema creates a database at schema version 1, and a transaction with the lock that pg_dump holds.
func dumpFirstSchema(t *testing.T) (*database, pgx.Tx) {
	t.Helper()
	d := newDatabaseOf(t, shared, false)
	first, err := os.ReadFile("../../../broker/pglog/migrations/0001_streams.sql")
	testkit.Must(t, err)
	c := d.connect()
	exec(t, c, string(first)+"INSERT INTO felix.schema_versions (version, serves) VALUES (1, 1); SELECT felix.create_stream('orders')")
	dump := begin(t, c)
	exec(t, dump, "LOCK TABLE felix.records IN ACCESS SHARE MODE")
	return d, dump
}

func TestAppendsContinueWhileMigrationWaitsForDump(t *testing.T) {
	for name, migrate := range map[string]func(*testing.T, *database, *pgx.Conn) error{
		"command": func(t *testing.T, d *database, _ *pgx.Conn) error {
			_, err := pglog.Migrate(bounded(t), d.dsn())
			return err
		},
		"script": func(t *testing.T, _ *database, c *pgx.Conn) error {
			text, err := pglog.Script(1)
			if err == nil {
				_, err = c.PgConn().Exec(bounded(t), text).ReadAll()
			}
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			d, dump := dumpFirstSchema(t)
			app, migrator := d.connect(), d.connect()
			done := make(chan error, 1)
			go func() { done <- migrate(t, d, migrator) }()
			testkit.Eventually(t, "the migration to wait", func() bool {
				var n int
				err := app.QueryRow(bounded(t), "SELECT count(*) FROM pg_stat_activity WHERE datname = $1 AND wait_event IN ('relation', 'PgSleep')", d.name).Scan(&n)
				return err == nil && n == 1
			})
			exec(t, app, "SET lock_timeout = '20s'")
			appendTo(t, app, "during the dump")
			commit(t, dump)
			testkit.Must(t, <-done)
			if m, err := pglog.Migrate(bounded(t), d.dsn()); err != nil || m.From != pglog.LatestSchemaVersion {
				t.Error(m, err)
			}
		})
	}
}

func TestMigrationNamesBlockerAndGivesUp(t *testing.T) {
	d, dump := dumpFirstSchema(t)
	blocker := fmt.Sprint("process ", dump.Conn().PgConn().PID())
	options := pglog.MigrateOptions{LockWait: time.Millisecond}
	if _, err := options.MigrateFile(bounded(t), d.file); err == nil || !strings.Contains(err.Error(), blocker) {
		t.Fatalf("got %v, want an error that names %s", err, blocker)
	}
	options.LockWait = 0
	options.Notice = func(m string) {
		if strings.HasPrefix(m, "waiting") && strings.Contains(m, blocker) {
			commit(t, dump)
		}
	}
	if m, err := options.MigrateFile(bounded(t), d.file); err != nil || m.From != 1 {
		t.Error(m, err)
	}
}

func TestMigrationLockCancelsAutovacuumAndRestoresLockTimeout(t *testing.T) {
	lock, err := os.ReadFile("../../../broker/pglog/access/lock.sql")
	testkit.Must(t, err)
	d := newDatabaseOf(t, ownServer(t, "fsync=off", "autovacuum_naptime=1s"), false)
	setup, c := d.connect(), d.connect()
	exec(t, setup, `CREATE ROLE migrator;
		CREATE TABLE slow WITH (autovacuum_vacuum_cost_delay = 100, autovacuum_vacuum_cost_limit = 1) AS SELECT generate_series(1, 100000) AS n;
		ALTER TABLE slow OWNER TO migrator`)
	testkit.Must(t, setup.Close(bounded(t))) // reports the table's statistics
	testkit.Eventually(t, "autovacuum to lock the table", func() bool {
		var locked bool
		err := c.QueryRow(bounded(t), "SELECT count(*) > 0 FROM pg_locks WHERE relation = 'slow'::regclass AND mode = 'ShareUpdateExclusiveLock'").Scan(&locked)
		return err == nil && locked
	})
	// Without privileges, a role cannot see the backend type of other processes.
	exec(t, c, "SET ROLE migrator; SET lock_timeout = '7s'; SET felix.lock_table = 'slow'; SET felix.lock_wait = '0'")
	if _, err := c.Exec(bounded(t), string(lock)); err == nil || !strings.Contains(err.Error(), "autovacuum") {
		t.Errorf("got %v, want an error that names autovacuum", err)
	}
	tx := begin(t, c)
	exec(t, tx, "SET felix.lock_wait = '15s';"+string(lock))
	var timeout string
	if err := tx.QueryRow(bounded(t), "SHOW lock_timeout").Scan(&timeout); err != nil || timeout != "7s" {
		t.Errorf("lock_timeout is %s: %v", timeout, err)
	}
}
