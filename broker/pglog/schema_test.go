package pglog

import (
	"strings"
	"testing"

	"felix.dev/felix/broker/wire"
)

// The migrations are consecutive, from an empty database to the latest schema version.
func TestMigrations(t *testing.T) {
	for i := range migrations {
		if migrations[i].version != i+1 || migrations[i].minCompatibleVersion > migrations[i].version {
			t.Errorf("%+v", migrations[i])
		}
	}
	if len(migrations) != LatestSchemaVersion {
		t.Errorf("%d migrations to version %d", len(migrations), LatestSchemaVersion)
	}
	text, err := Script(0)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"BEGIN;", "COMMIT;", "pg_advisory_xact_lock", "16777192", "VALUES (1, 1)"} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in the script", want)
		}
	}
	if wire.MaxRecord != 16777192 {
		t.Errorf("the schema allows 16777192 bytes, a frame carries %d", wire.MaxRecord)
	}
}

// Errors never include the text of a DSN.
func TestParseHidesTheDSN(t *testing.T) {
	for _, dsn := range []string{"postgres://u:secret@h:port/x", "secret", "host=h password=secret port=secret"} {
		if _, err := parseDSN(dsn); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: %v", dsn, err)
		}
	}
}
