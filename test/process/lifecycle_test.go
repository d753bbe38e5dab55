//go:build chaos

package process

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/pglog"
	"felix.dev/felix/broker/pglog/pgserver"
	"felix.dev/felix/internal/testkit"
)

// lifecycleBrokers is one more than the number of replicas, so that a drain moves replicas.
const lifecycleBrokers = 4

// TestLifecycle runs every operation against every durability except Postgres in every mode, with clients running.
func TestLifecycle(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"standalone", "cluster", "relay"} {
		for _, op := range operations {
			if op.clusterOnly && mode == "standalone" {
				continue
			}
			t.Run(mode+"/"+op.name, func(t *testing.T) {
				t.Parallel()
				testkit.Simulate(t, func(t *testing.T) {
					if mode == "standalone" {
						c := newSimulation(t, testkit.Rand(t))
						c.members = []member{c.wrap(c.sim.AddStandalone("n1", small))}
						c.startAll()
						c.runOperation(&op, "Memory", "Durable")
						return
					}
					c := startSimulated(t, lifecycleBrokers, testkit.Rand(t))
					if mode == "relay" {
						c.relay = c.startRelays(1)[0]
					}
					c.runOperation(&op, "Memory", "Durable", "Quorum")
				})
			})
		}
	}
}

// TestPostgresLifecycle is TestLifecycle for Postgres streams, which need real processes.
func TestPostgresLifecycle(t *testing.T) {
	t.Parallel()
	dsnFile := startDatabase(t)
	databases := func(c *broker.Config) { c.Postgres = broker.Postgres{Dir: filepath.Dir(dsnFile), Flat: true} }
	runAll := func(t *testing.T, c cluster) {
		for _, op := range operations {
			if !op.clusterOnly || len(c.members) > 1 {
				t.Run(op.name, func(t *testing.T) {
					c.t = t
					c.runOperation(&op, "Postgres")
				})
			}
		}
	}
	t.Run("standalone", func(t *testing.T) {
		c, configs := prepare(t, 1, databases)
		configs[0].Cluster = nil
		c.members = []member{c.newMember(configs[0])}
		c.startAll()
		runAll(t, *c)
	})
	c := newProcesses(t, lifecycleBrokers, steady, databases)
	t.Run("cluster", func(t *testing.T) { runAll(t, *c) })
	c.relay = c.startRelayProcess(c.process(0).config())
	t.Run("relay", func(t *testing.T) { runAll(t, *c) })
}

// runOperation applies an operation to one stream of each durability under load.
func (c *cluster) runOperation(op *operation, durabilities ...string) {
	c.t.Helper()
	if len(c.members) > 1 {
		c.untilSettled()
	}
	var streams []*liveStream
	for _, d := range durabilities {
		name := op.name + "-" + d
		defer c.deleteStream(name)
		streams = append(streams, c.createLive(name, d, op.change != nil))
	}
	op.apply(c, streams)
	for _, s := range streams {
		s.finish()
	}
}

// untilSettled waits until no replica, leader or shard remains to be moved.
func (c *cluster) untilSettled() {
	c.t.Helper()
	var last any
	c.poll("placement has settled", 250*time.Millisecond, func() bool {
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
