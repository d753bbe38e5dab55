package postgres

import (
	"strings"
	"testing"

	"felix.dev/felix/broker/pglog"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func (d *database) isolate() error {
	_, err := pglog.MigrateOptions{Isolate: true}.MigrateFile(bounded(d.t), d.file)
	return err
}

// denies checks that a login can neither read, write nor drop the database's streams.
func (d *database) denies(login string) {
	d.t.Helper()
	c := connect(d.t, d.dsnOf(login, "x"))
	for _, sql := range []string{
		"SELECT * FROM felix.records", "SELECT felix.append('orders', 'a')", "SELECT felix.append('orders', '1'::jsonb)",
		"SELECT felix.drop_stream('orders')",
	} {
		if _, err := c.Exec(bounded(d.t), sql); stateOf(err) != "42501" {
			d.t.Errorf("%s: %s: got %v, want permission denied", login, sql, err)
		}
	}
}

func TestDocumentedSetupIsolatesTenants(t *testing.T) {
	ours, theirs := newDatabaseOf(t, shared, false), newDatabaseOf(t, shared, false)
	testkit.Must(t, ours.isolate())
	testkit.Must(t, theirs.isolate())
	c := ours.connect()
	owner, app := ours.role(c, "broker", "felix_owner_"+ours.name), ours.role(c, "app", "felix_append_"+ours.name)
	reader := ours.role(c, "reader", "felix_read_"+ours.name)
	ours.write(ours.dsnOf(owner, "x"))
	b := startBroker(t)
	b.create(ours)
	exec(t, connect(t, ours.dsnOf(app, "x")), `SELECT felix.append('orders', jsonb_build_object('order', 17))`)
	b.publishWithRetry("b")
	expectRecords(t, b.subscribe(client.Earliest()), 0, `{"order": 17}`, "b")
	for login, sql := range map[string]string{app: "SELECT * FROM felix.records", reader: "SELECT felix.append('orders', 'a')"} {
		if _, err := connect(t, ours.dsnOf(login, "x")).Exec(bounded(t), sql); stateOf(err) != "42501" {
			t.Errorf("%s: %s: %v", login, sql, err)
		}
	}
	if err := ours.isolate(); err == nil {
		t.Error("a role that cannot revoke privileges reported success")
	}
	_, err := pglog.Migrate(bounded(t), theirs.dsn()) // must not undo the isolation
	testkit.Must(t, err)
	for _, login := range []string{owner, app, reader, ours.role(c, "shared", "felix_owner")} {
		theirs.denies(login)
	}
}

func TestIsolatesVersion1UnderRunningBroker(t *testing.T) {
	d := newDatabaseOf(t, shared, false)
	c := d.connect()
	exec(t, c, string(testkit.ReadFile(t, "../../../broker/pglog/migrations/0001_streams.sql")))
	exec(t, c, "INSERT INTO felix.schema_versions (version, serves) VALUES (1, 1)")
	login, other := d.role(c, "broker", "felix_owner"), d.role(c, "other", "felix_owner")
	asBroker := *d
	asBroker.file += "-broker"
	asBroker.write(d.dsnOf(login, "x"))
	b := startBroker(t)
	b.create(&asBroker)
	b.publishWithRetry("1")
	if err := d.isolate(); err == nil || !strings.Contains(err.Error(), "would lose access: "+login) {
		t.Fatalf("isolated before the broker had its new role: %v", err)
	}
	if m, err := pglog.Migrate(bounded(t), d.dsn()); err != nil || m.From != 1 {
		t.Fatal(m, err)
	}
	exec(t, connect(t, d.dsnOf(login, "x")), "SELECT felix.append('orders', '2'::jsonb)")
	exec(t, c, "GRANT felix_owner_"+d.name+" TO "+login)
	testkit.Must(t, d.isolate())
	b.publishWithRetry("3")
	expectRecords(t, b.subscribe(client.Earliest()), 0, "1", "2", "3")
	d.denies(other)
}

func TestIsolatesCopiedAndRecreatedDatabases(t *testing.T) {
	d, c := newDatabaseOf(t, shared, false), connect(t, shared.DSN())
	testkit.Must(t, d.isolate())
	login := d.role(c, "broker", "felix_owner_"+d.name)
	for _, last := range []string{"a", "b"} { // role names would be equal if they were truncated
		clone := &database{t: t, server: shared, name: d.name + strings.Repeat("-", 49) + last, file: d.file + last}
		exec(t, c, `CREATE DATABASE "`+clone.name+`" TEMPLATE `+d.name)
		clone.write(clone.dsn())
		testkit.Must(t, clone.isolate())
		clone.denies(login)
	}
	exec(t, c, "DROP DATABASE "+d.name)
	exec(t, c, "CREATE DATABASE "+d.name)
	if err := d.isolate(); err == nil || !strings.Contains(err.Error(), "already has users") {
		t.Errorf("adopted the role of a dropped database: %v", err)
	}
}
