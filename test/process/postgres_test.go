//go:build chaos

package process

import (
	"os"
	"path/filepath"
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/pglog"
	"felix.dev/felix/broker/pglog/pgserver"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/chaoskit"
)

// TestPostgresLifecycle runs every operation against Postgres streams, which need real sockets.
func TestPostgresLifecycle(t *testing.T) {
	t.Parallel()
	dsnFile := startDatabase(t)
	databases := func(c *broker.Config) { c.Postgres = broker.Postgres{Dir: filepath.Dir(dsnFile), Flat: true} }
	runAll := func(t *testing.T, c chaoskit.Cluster) {
		for _, op := range chaoskit.Operations {
			if !op.ClusterOnly || len(c.Members) > 1 {
				t.Run(op.Name, func(t *testing.T) {
					c.T = t
					c.RunOperation(&op, "Postgres")
				})
			}
		}
	}
	t.Run("standalone", func(t *testing.T) {
		c, configs := prepare(t, 1, databases)
		configs[0].Cluster = nil
		c.Members = []chaoskit.Member{newMember(c, configs[0])}
		c.StartAll()
		runAll(t, *c)
	})
	c := newProcesses(t, chaoskit.LifecycleBrokers, steady, databases)
	t.Run("cluster", func(t *testing.T) { runAll(t, *c) })
	c.Relay = startRelayProcess(c, processOf(c.Members[0]).config())
	t.Run("relay", func(t *testing.T) { runAll(t, *c) })
}

// startDatabase starts a PostgreSQL server and returns the file with its connection string.
func startDatabase(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	testkit.Must(t, os.Chmod(filepath.Dir(dir), 0o755)) // the server may run as another user
	server, err := pgserver.Start(t.Context(), dir, "fsync=off")
	testkit.Must(t, err)
	t.Cleanup(func() { testkit.Must(t, server.Kill()) })
	_, err = pglog.Migrate(t.Context(), server.DSN())
	testkit.Must(t, err)
	file := filepath.Join(t.TempDir(), chaoskit.Tenant+".dsn")
	testkit.Must(t, os.WriteFile(file, []byte(server.DSN()), 0o600))
	return file
}
