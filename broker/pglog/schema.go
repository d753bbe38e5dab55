package pglog

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

const (
	// SchemaVersion is the oldest schema version that this release's brokers can use.
	SchemaVersion = 1
	// LatestSchemaVersion is the version that Migrate installs.
	LatestSchemaVersion = 4
)

// migration upgrades the schema from the previous version.
type migration struct {
	version int
	// minCompatibleVersion is the oldest SchemaVersion whose brokers can use the resulting schema.
	minCompatibleVersion int
	file                 string
	// lockedTable is the existing table that the migration locks exclusively, if any.
	lockedTable string
}

var migrations = []migration{
	{version: 1, minCompatibleVersion: 1, file: "migrations/0001_streams.sql"},
	{version: 2, minCompatibleVersion: 1, file: "migrations/0002_json.sql"},
	{version: 3, minCompatibleVersion: 1, file: "migrations/0003_metadata.sql", lockedTable: "felix.records"},
	{version: 4, minCompatibleVersion: 1, file: "migrations/0004_state.sql"},
}

//go:embed migrations/*.sql
var migrationFiles embed.FS

//go:embed access/roles.sql
var rolesSQL string

//go:embed access/lock.sql
var lockSQL string

// sql returns the migration's statements, followed by an INSERT that records the new version.
func (m *migration) sql() (string, error) {
	b, err := migrationFiles.ReadFile(m.file)
	if err != nil {
		return "", fmt.Errorf("pglog: migration %d: %w", m.version, err)
	}
	return strings.TrimSpace(string(b)) + fmt.Sprintf("\n\nINSERT INTO felix.schema_versions (version, serves) VALUES (%d, %d);\n", m.version, m.minCompatibleVersion), nil
}

// queryer is a connection, a pool or a transaction.
type queryer interface {
	QueryRow(ctx context.Context, sql string, args ...any) pgx.Row
}

// SQLSTATE codes for undefined objects.
const (
	stateNoSchema   = "3F000"
	stateNoTable    = "42P01"
	stateNoFunction = "42883"
	stateNoColumn   = "42703"
)

// readSchemaVersion returns a database's schema version, and the oldest SchemaVersion whose brokers can use that
// schema. Both are 0 if there is no schema.
func readSchemaVersion(ctx context.Context, q queryer) (version, serves int, err error) {
	err = q.QueryRow(ctx, "SELECT version, serves FROM felix.schema_versions ORDER BY version DESC LIMIT 1").Scan(&version, &serves)
	switch {
	case errors.Is(err, pgx.ErrNoRows), isUndefinedObject(err):
		return 0, 0, nil
	case err != nil:
		return 0, 0, fmt.Errorf("pglog: read schema version: %w", err)
	}
	return version, serves, nil
}

func isUndefinedObject(err error) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	return ok && slices.Contains([]string{stateNoSchema, stateNoTable, stateNoFunction, stateNoColumn}, e.Code)
}
