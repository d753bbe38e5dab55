package postgres

import (
	"errors"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/pglog"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// Four concurrent migrations apply the schema once, and a later one does nothing.
func TestConcurrentMigrations(t *testing.T) {
	d := newDatabaseOf(t, shared, false)
	var wg sync.WaitGroup
	var mu sync.Mutex
	did := map[pglog.Migrated]int{}
	for range 4 {
		wg.Go(func() {
			m, err := pglog.Migrate(bounded(t), d.dsn())
			if err != nil {
				t.Error(err)
			}
			mu.Lock()
			defer mu.Unlock()
			did[m]++
		})
	}
	wg.Wait()
	if diff := cmp.Diff(map[pglog.Migrated]int{{From: 0, To: pglog.LatestSchemaVersion}: 1, {From: pglog.LatestSchemaVersion, To: pglog.LatestSchemaVersion}: 3}, did); diff != "" {
		t.Error(diff)
	}
}

// The script that --print outputs is equivalent to Migrate.
func TestScript(t *testing.T) {
	d := newDatabaseOf(t, shared, false)
	text, err := pglog.Script(0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := d.connect().PgConn().Exec(bounded(t), text).ReadAll(); err != nil {
		t.Fatal(err)
	}
	if m, err := pglog.Migrate(bounded(t), d.dsn()); err != nil || m.From != pglog.LatestSchemaVersion {
		t.Error(m, err)
	}
}

// An incompatible schema version makes only its own streams unavailable, with a typed error, until it is corrected.
func TestSchemaOfAnotherVersion(t *testing.T) {
	d := newDatabaseOf(t, shared, false)
	b := startBroker(t, polls(200e6))
	b.declare(d)
	b.awaitProblem("has no schema felix")
	other := client.Stream{Namespace: "default", Name: "demo"}
	if _, err := b.client.Publish(bounded(t), other, client.Message{Payload: []byte("x")}); err != nil {
		t.Errorf("another stream: %v", err)
	}
	if _, err := pglog.Migrate(bounded(t), d.dsn()); err != nil {
		t.Fatal(err)
	}
	b.awaitProblem("")
	sub := b.subscribe(client.Earliest())
	c := d.connect()
	appendTo(t, c, "a")
	expectRecords(t, sub, 0, "a")

	// A newer schema that still supports this release.
	exec(t, c, "INSERT INTO felix.schema_versions (version, serves) VALUES (98, $1)", pglog.SchemaVersion)
	appendTo(t, c, "b")
	expectRecords(t, sub, 1, "b")
	// A newer schema that does not.
	exec(t, c, "INSERT INTO felix.schema_versions (version, serves) VALUES (99, 99)")
	b.awaitProblem("version 99")
	if _, err := b.publish("never"); err == nil || errors.Is(err, client.ErrOutcomeUnknown) {
		t.Errorf("published: %v", err)
	}
	appendTo(t, c, "c")
	expectNoRecords(t, sub)
	exec(t, c, "DELETE FROM felix.schema_versions WHERE version = 99")
	b.awaitProblem("")
	expectRecords(t, sub, 2, "c")
	if _, err := pglog.Migrate(bounded(t), d.dsn()); err == nil {
		t.Error("a newer schema was migrated")
	} else if _, is := errors.AsType[*pglog.SchemaError](err); !is {
		t.Error(err)
	}
}

// With a read-only role, the broker serves existing records and reports the missing permissions.
func TestReadOnlyBrokerRole(t *testing.T) {
	d := newDatabase(t)
	c := d.connect()
	exec(t, c, "SELECT felix.create_stream('orders')")
	appendTo(t, c, "a")
	role := d.role(c, "reader", "felix_read")
	d.write(d.dsnOf(role, "x"))
	b := startBroker(t)
	b.create(d)
	b.awaitListening()
	sub := b.subscribe(client.Earliest())
	expectRecords(t, sub, 0, "a")
	appendTo(t, c, "b")
	expectRecords(t, sub, 1, "b")
	if _, err := b.publish("never"); err == nil || !strings.Contains(err.Error(), "does not allow this broker to write") || errors.Is(err, client.ErrRetryable) {
		t.Errorf("published: %v", err)
	}
}

// An interrupted migration leaves nothing behind, and the next one completes.
func TestMigrationIsInterrupted(t *testing.T) {
	d := newDatabaseOf(t, shared, false)
	c := d.connect()
	exec(t, c, `CREATE FUNCTION public.hold() RETURNS event_trigger LANGUAGE plpgsql AS $$
		BEGIN IF to_regclass('felix.records') IS NOT NULL THEN PERFORM pg_advisory_xact_lock(7); END IF; END $$`)
	exec(t, c, "CREATE EVENT TRIGGER hold ON ddl_command_end WHEN TAG IN ('CREATE FUNCTION') EXECUTE FUNCTION public.hold()")
	exec(t, c, "SELECT pg_advisory_lock(7)")
	done := make(chan error, 1)
	go func() {
		_, err := pglog.Migrate(bounded(t), d.dsn())
		done <- err
	}()
	testkit.Eventually(t, "a migration in the middle", func() bool {
		var n int
		err := c.QueryRow(bounded(t), "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE datname = $1 AND wait_event = 'advisory'", d.name).Scan(&n)
		return err == nil && n == 1
	})
	if err := <-done; err == nil {
		t.Error("migrated")
	}
	exec(t, c, "DROP EVENT TRIGGER hold")
	var there bool
	if err := c.QueryRow(bounded(t), "SELECT to_regnamespace('felix') IS NOT NULL").Scan(&there); err != nil || there {
		t.Error(there, err)
	}
	if m, err := pglog.Migrate(bounded(t), d.dsn()); err != nil || m.From != 0 {
		t.Error(m, err)
	}
}

// Several databases can be migrated concurrently on a server that has no Felix roles yet.
func TestMigrateDatabasesAtOnce(t *testing.T) {
	s := ownServer(t)
	var wg sync.WaitGroup
	for range 4 {
		d := newDatabaseOf(t, s, false)
		wg.Go(func() {
			if m, err := pglog.Migrate(bounded(t), d.dsn()); err != nil || m.From != 0 {
				t.Error(m, err)
			}
		})
	}
	wg.Wait()
}

// A user without CREATEROLE can migrate and use the resulting schema.
func TestMigrateWithoutCreateRole(t *testing.T) {
	d := newDatabaseOf(t, ownServer(t), false)
	c := d.connect()
	exec(t, c, "CREATE ROLE migrator LOGIN PASSWORD 'x'")
	exec(t, c, "GRANT CREATE ON DATABASE "+d.name+" TO migrator")
	if _, err := pglog.Migrate(bounded(t), d.dsnOf("migrator", "x")); err != nil {
		t.Fatal(err)
	}
	d.write(d.dsnOf("migrator", "x"))
	b := startBroker(t)
	b.create(d)
	b.awaitListening()
	if at, err := b.publish("a"); err != nil || at != 0 {
		t.Error(at, err)
	}
	expectRecords(t, b.subscribe(client.Earliest()), 0, "a")
}
