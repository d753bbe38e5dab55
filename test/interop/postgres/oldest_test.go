package postgres

import (
	"os"
	"testing"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// oldestVersion is the oldest major version of PostgreSQL that the manual lists.
const oldestVersion = 14

// The suite postgres-oldest runs all other tests against the same version.
func TestOldestSupportedVersion(t *testing.T) {
	bin := os.Getenv("FELIX_OLDEST_POSTGRES_BIN")
	if bin == "" && os.Getenv("CI") != "" {
		t.Fatal("FELIX_OLDEST_POSTGRES_BIN: got nothing, want the programs of PostgreSQL 14; install micromamba, or set it")
	}
	if bin == "" {
		t.Skip("FELIX_OLDEST_POSTGRES_BIN is unset; make suite NAME=postgres sets it if micromamba is installed")
	}
	t.Setenv("FELIX_POSTGRES_BIN", bin)
	d := newDatabaseOf(t, ownServer(t, "fsync=off"), true)
	c := d.connect()
	if version := majorVersion(t, c); version != oldestVersion {
		t.Fatalf("read the server's version: got %d, want %d", version, oldestVersion)
	}
	b := startBroker(t)
	b.create(d)
	b.awaitListening()
	sub := b.subscribe(client.Earliest())
	appendTo(t, c, "from SQL")
	b.publishWithRetry("from a client")
	expectRecords(t, sub, 0, "from SQL", "from a client")
}

func majorVersion(t *testing.T, c rower) (version int) {
	t.Helper()
	testkit.Must(t, c.QueryRow(bounded(t), "SELECT current_setting('server_version_num')::int / 10000").Scan(&version))
	return version
}
