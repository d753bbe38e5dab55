//go:build chaos

package chaos

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/pglog"
	"felix.dev/felix/broker/pglog/pgserver"
	"felix.dev/felix/internal/testkit"
)

// TestLifecycle runs every operation against every durability in every mode, with clients running.
func TestLifecycle(t *testing.T) {
	dsnFile := startDatabase(t)
	databases := func(_ string, c *broker.Config) { c.Postgres = broker.Postgres{Dir: filepath.Dir(dsnFile), Flat: true} }
	t.Run("standalone", func(t *testing.T) {
		c, configs := prepare(t, 1, databases)
		configs[0].Cluster = nil
		c.members = []member{c.newMember(configs[0])}
		c.startAll()
		runOperations(t, *c, "Memory", "Durable", "Postgres")
	})
	c := newProcesses(t, 4, steady, databases) // one more than the replicas, so that a drain moves them
	t.Run("cluster", func(t *testing.T) { runOperations(t, *c, "Memory", "Durable", "Quorum", "Postgres") })
	like := c.process(0).config()
	like.Postgres = broker.Postgres{}
	c.relay = c.newRelays(1, like)[0]
	t.Run("relay", func(t *testing.T) { runOperations(t, *c, "Memory", "Durable", "Quorum", "Postgres") })
}

func runOperations(t *testing.T, c cluster, durabilities ...string) {
	t.Helper()
	for _, op := range operations {
		if op.clusterOnly && len(c.members) == 1 {
			continue
		}
		t.Run(op.name, func(t *testing.T) {
			c.t = t
			if len(c.members) > 1 {
				c.untilSettled()
			}
			var streams []*liveStream
			for _, d := range durabilities {
				name := op.name + "-" + d
				defer c.deleteStream(name)
				streams = append(streams, c.createLive(name, d, op.change != nil))
			}
			op.apply(&c, streams)
			for _, s := range streams {
				s.finish()
			}
		})
	}
}

// untilSettled waits until no replica, leader or shard remains to be moved.
func (c *cluster) untilSettled() {
	c.t.Helper()
	var last any
	c.until("placement has settled", func() bool {
		s, err := c.status()
		last = s
		return err == nil && inSync(&s, len(c.members)) && len(s.Moves) == 0 &&
			!slices.ContainsFunc(s.Groups, func(g admin.ClusterGroup) bool { return g.Next != "" || slices.Index(g.Target, g.Leader) != 0 })
	}, &last)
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
	file := filepath.Join(t.TempDir(), tenant+".dsn")
	testkit.Must(t, os.WriteFile(file, []byte(server.DSN()), 0o600))
	return file
}
