package postgres

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// secretMount is a directory laid out as the kubelet mounts a Secret. Each key links into a versioned directory, which
// one symlink switches atomically.
type secretMount struct {
	t   testing.TB
	dir string
	n   int
}

// update replaces the Secret's values.
func (m *secretMount) update(values map[string]string) {
	m.t.Helper()
	check := func(err error) {
		m.t.Helper()
		if err != nil {
			m.t.Fatal(err)
		}
	}
	m.n++
	state := "..state" + string(rune('a'+m.n))
	check(os.Mkdir(filepath.Join(m.dir, state), 0o755))
	for key, value := range values {
		check(os.WriteFile(filepath.Join(m.dir, state, key), []byte(value), 0o400))
	}
	next := filepath.Join(m.dir, "..data_tmp")
	check(os.Symlink(state, next))
	check(os.Rename(next, filepath.Join(m.dir, "..data")))
	for key := range values {
		if err := os.Symlink(filepath.Join("..data", key), filepath.Join(m.dir, key)); err != nil && !os.IsExist(err) {
			m.t.Fatal(err)
		}
	}
}

// As under the operator, the stream is created before its DSN file exists, the file appears and changes later, and
// another tenant's stream cannot use it.
func TestMountedSecret(t *testing.T) {
	d := newDatabase(t)
	m := &secretMount{t: t, dir: t.TempDir()}
	b := startBroker(t, polls(200*time.Millisecond), func(c *broker.Config) { c.Postgres = broker.Postgres{Dir: m.dir, Flat: true} })
	b.declare(d, func(s *admin.StreamSpec) { s.Database.DSNFile = "shop_uri" })
	b.awaitProblem("no such file")
	if _, err := b.publish("early"); err == nil {
		t.Error("published without a database")
	}
	m.update(map[string]string{tenant + ".shop_uri": d.dsn()})
	b.awaitProblem("")
	sub := b.subscribe(client.Earliest())
	c := d.connect()
	appendTo(t, c, "a")
	expectRecords(t, sub, 0, "a")

	exec(t, c, "DROP ROLE IF EXISTS felix_mounted")
	exec(t, c, "CREATE ROLE felix_mounted LOGIN PASSWORD 'second' IN ROLE felix_owner")
	m.update(map[string]string{tenant + ".shop_uri": d.dsnOf("felix_mounted", "second")})
	testkit.Eventually(t, "the broker as the other user", func() bool {
		var n int
		err := c.QueryRow(bounded(t), "SELECT count(*) FROM pg_stat_activity WHERE usename = 'felix_mounted' AND datname = current_database()").Scan(&n)
		return err == nil && n > 0
	})
	appendTo(t, c, "b")
	expectRecords(t, sub, 1, "b")
	if at, err := b.publish("c"); err != nil || at != 2 {
		t.Error(at, err)
	}
	expectRecords(t, sub, 2, "c")

	for _, name := range []string{"/etc/passwd", filepath.Join(m.dir, tenant+".shop_uri"), "../x", ".data"} {
		spec := admin.StreamSpec{Name: nameOf("other"), Durability: "Postgres", Database: admin.Database{DSNFile: name}}
		if _, _, err := b.Admin().CreateStream(bounded(t), spec, name); err == nil {
			t.Errorf("a stream names %s", name)
		}
	}
}

// Two publishes take turns on one connection, so one of them is waiting for the old pool when the DSN file changes.
func TestRotationCompletesWaitingPublishes(t *testing.T) {
	d := newDatabase(t)
	b := startBroker(t, polls(200*time.Millisecond), func(c *broker.Config) {
		c.Postgres.Connections = 4
		c.Postgres.StatementTimeout = broker.Duration(time.Hour)
	})
	const streams = 2
	b.createMany(d, streams)
	c := d.connect()
	role := d.name + "_rotated"
	exec(t, c, "CREATE ROLE "+role+" LOGIN PASSWORD 'second' IN ROLE felix_owner")
	awaitSessions := func(condition string, exist bool) {
		t.Helper()
		testkit.Eventually(t, condition, func() bool {
			var found bool
			err := c.QueryRow(bounded(t), "SELECT count(*) > 0 FROM pg_stat_activity WHERE datname = current_database() AND application_name = 'felix' AND "+condition).Scan(&found)
			return err == nil && found == exist
		})
	}

	tx := begin(t, d.connect())
	var publishes sync.WaitGroup
	defer publishes.Wait()
	for i := range streams {
		name := fmt.Sprint("s", i)
		exec(t, tx, "SELECT felix.append($1, 'held')", name)
		publishes.Go(func() {
			r, err := b.client.Publish(bounded(t), client.Stream{Namespace: "default", Name: name}, client.Message{Payload: []byte("waits")})
			if err != nil || r.Offset != 1 {
				t.Errorf("publish to %s: offset %d, %v", name, r.Offset, err)
			}
		})
	}
	awaitSessions("wait_event_type = 'Lock'", true)
	d.write(d.dsnOf(role, "second"))
	awaitSessions("wait_event_type = 'Lock' AND usename = '"+role+"'", true)
	commit(t, tx)
	awaitSessions("usename <> '"+role+"'", false)
}
