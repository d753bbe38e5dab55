package pglog

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// migrationLock is the advisory lock that serializes concurrent migrations.
const migrationLock = 0x464C5831

// DefaultLockWait is the default of MigrateOptions.LockWait.
const DefaultLockWait = 10 * time.Minute

// Migrated reports the schema version before and after a migration.
type Migrated struct{ From, To int }

// MigrateOptions configures a migration. The zero value is usable.
type MigrateOptions struct {
	// Isolate revokes the privileges of the server-wide roles felix_append, felix_read and felix_owner in this
	// database, so that only the database-specific roles have access. The migration fails if a connected user would
	// lose access.
	Isolate bool
	// LockWait limits how long a migration tries to lock a table that is in use, for example by pg_dump, before it
	// fails. Appends continue meanwhile. Defaults to DefaultLockWait.
	LockWait time.Duration
	// Notice, if set, receives messages for the user: the reason for a wait and, after the commit, the changes made.
	Notice func(message string)
}

// Migrate upgrades a database's schema to LatestSchemaVersion in one transaction. It returns a *SchemaError if the
// schema is newer. dsn is a connection string, not a file.
func Migrate(ctx context.Context, dsn string) (Migrated, error) {
	return MigrateOptions{}.migrate(ctx, dsnSource{dsn: dsn})
}

// MigrateFile is like Migrate, but applies o and reads a DSN file, together with any CA file next to it.
func (o MigrateOptions) MigrateFile(ctx context.Context, path string) (Migrated, error) {
	src, err := readSource(path)
	if err != nil {
		return Migrated{}, err
	}
	return o.migrate(ctx, src)
}

func (o MigrateOptions) migrate(ctx context.Context, src dsnSource) (Migrated, error) {
	cfg, err := src.config()
	if err != nil {
		return Migrated{}, err
	}
	var notices []string
	cfg.ConnConfig.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) {
		switch {
		case o.Notice == nil:
		case n.Code == stateWaiting:
			o.Notice(n.Message)
		case n.Code == stateNotice:
			notices = append(notices, strings.ToLower(n.SeverityUnlocalized)+": "+n.Message)
		}
	}
	var committing atomic.Bool // until then, a cancel request releases the migration's locks
	disableCancel(cfg.ConnConfig, &committing)
	c, err := pgx.ConnectConfig(ctx, cfg.ConnConfig)
	if err != nil {
		return Migrated{}, fmt.Errorf("pglog: migrate: %w", explainPooler(err))
	}
	defer func() { _ = c.Close(context.WithoutCancel(ctx)) }() // an error here cannot undo the commit
	defer closeIfBroken(c)
	var done Migrated
	err = pgx.BeginFunc(ctx, c, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, "SELECT pg_catalog.pg_advisory_xact_lock($1)", int64(migrationLock)); err != nil {
			return err
		}
		from, serves, err := versionInTx(ctx, tx)
		if err != nil {
			return err
		}
		if from > LatestSchemaVersion {
			return &SchemaError{Have: from, Serves: serves, Want: LatestSchemaVersion}
		}
		done = Migrated{From: from, To: LatestSchemaVersion}
		text, err := o.statements(from)
		if err != nil {
			return err
		}
		_, err = tx.Conn().PgConn().Exec(ctx, text+";\n"+noTimeoutsSQL).ReadAll()
		committing.Store(err == nil)
		return err
	})
	if err != nil {
		return Migrated{}, fmt.Errorf("pglog: migrate: %w", err)
	}
	for _, n := range notices {
		o.Notice(n)
	}
	return done, nil
}

// versionInTx is like readSchemaVersion, but first checks that the version table exists. A query on a missing table
// would abort the transaction.
func versionInTx(ctx context.Context, tx pgx.Tx) (version, serves int, err error) {
	var exists bool
	if err := tx.QueryRow(ctx, "SELECT pg_catalog.to_regclass('felix.schema_versions') IS NOT NULL").Scan(&exists); err != nil || !exists {
		return 0, 0, err
	}
	return readSchemaVersion(ctx, tx)
}

// Script returns the SQL that Migrate runs on a database whose schema has the given version.
func Script(from int) (string, error) { return MigrateOptions{}.Script(from) }

// Script returns the SQL that MigrateFile runs on a database whose schema has the given version.
func (o MigrateOptions) Script(from int) (string, error) {
	text, err := o.statements(from)
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("-- Felix in PostgreSQL: from version %d of the schema to %d.\nBEGIN;\nSELECT pg_catalog.pg_advisory_xact_lock(%d);\n\n%s\nCOMMIT;\n",
		from, LatestSchemaVersion, int64(migrationLock), text), nil
}

func (o MigrateOptions) statements(from int) (string, error) {
	var b strings.Builder
	fmt.Fprintf(&b, "SET LOCAL search_path = pg_catalog, pg_temp;\nSET LOCAL felix.isolate = %t;\n\n", o.Isolate)
	for i := range migrations {
		if migrations[i].version <= from {
			continue
		}
		text, err := migrations[i].sql()
		if err != nil {
			return "", err
		}
		// A first installation needs no lock, because no other session can see the new schema yet.
		if table := migrations[i].lockedTable; table != "" && from > 0 {
			fmt.Fprintf(&b, "SET LOCAL felix.lock_table = %s;\nSET LOCAL felix.lock_wait = '%d ms';\n%s\n",
				quoteLiteral(table), cmp.Or(o.LockWait, DefaultLockWait).Milliseconds(), lockSQL)
		}
		b.WriteString(text)
		b.WriteByte('\n')
	}
	b.WriteString(rolesSQL)
	return b.String(), nil
}
