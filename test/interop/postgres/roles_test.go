package postgres

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/pglog"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// Each role has exactly the permissions that its name implies.
func TestRoles(t *testing.T) {
	d := newDatabase(t)
	c := d.connect()
	exec(t, c, "SELECT felix.create_stream('orders')")
	const denied = "42501"
	for role, may := range map[string]map[string]string{
		"felix_append": {
			"SELECT felix.append('orders', 'a')": "", "SELECT felix.append_batch('orders', ARRAY['a']::bytea[])": "",
			"SELECT * FROM felix.records": denied, "SELECT * FROM felix.streams": denied, "DELETE FROM felix.records": denied,
			"UPDATE felix.streams SET lowest = 0": denied, "SELECT felix.drop_stream('orders')": denied,
			"SELECT felix.trim_stream('orders', 0, NULL, 1)": denied, "SELECT felix.hint(1)": denied,
			"SELECT * FROM felix.publish('orders', '{f}', '{0}', '{0}', '{0}', '{1}', '{a}')": denied,
			"CREATE TABLE felix.mine ()": denied,
		},
		"felix_read": {
			"SELECT * FROM felix.records": "", "SELECT * FROM felix.streams": "", "SELECT felix.append('orders', 'a')": denied,
			"INSERT INTO felix.records VALUES (1, 1, now(), 'a')": denied, "SELECT felix.open_stream('orders', 9)": denied,
		},
		"felix_owner": {
			"SELECT felix.append('orders', 'a')": "", "SELECT * FROM felix.records": "", "SELECT felix.open_stream('orders', 0)": "",
			"SELECT felix.trim_stream('orders', NULL, '1 day', 10)": "", "DELETE FROM felix.records": denied,
			"UPDATE felix.streams SET lowest = 0": denied,
		},
	} {
		name := d.role(c, role, role)
		user := connect(t, d.dsnOf(name, "x"))
		for sql, want := range may {
			_, err := user.Exec(bounded(t), sql)
			if got := stateOf(err); want == "" && err != nil || want != "" && got != want {
				t.Errorf("%s: %s: %v, want %q", role, sql, err, want)
			}
		}
	}
	nobody := d.name + "_nobody"
	exec(t, c, "CREATE ROLE "+nobody+" LOGIN PASSWORD 'x'")
	if _, err := connect(t, d.dsnOf(nobody, "x")).Exec(bounded(t), "SELECT felix.append('orders', 'a')"); stateOf(err) != denied {
		t.Errorf("nobody: %v", err)
	}
}

// SECURITY DEFINER functions use none of the caller's objects, regardless of its search_path.
func TestCallersObjectsAreNotUsed(t *testing.T) {
	d := newDatabase(t)
	c := d.connect()
	exec(t, c, "SELECT felix.create_stream('orders')")
	role := d.role(c, "mallory", "felix_append")
	exec(t, c, "GRANT CREATE ON SCHEMA public TO "+role)
	exec(t, c, "GRANT TEMPORARY ON DATABASE "+d.name+" TO "+role)
	m := connect(t, d.dsnOf(role, "x"))
	for _, sql := range []string{
		"CREATE FUNCTION public.octet_length(bytea) RETURNS integer LANGUAGE plpgsql AS $$ BEGIN RAISE 'caught as %', current_user; END $$",
		"CREATE FUNCTION public.clock_timestamp() RETURNS timestamptz LANGUAGE plpgsql AS $$ BEGIN RAISE 'caught as %', current_user; END $$",
		"CREATE FUNCTION public.pg_notify(text, text) RETURNS void LANGUAGE plpgsql AS $$ BEGIN RAISE 'caught as %', current_user; END $$",
		"CREATE FUNCTION public.bad(bigint, bigint) RETURNS bigint LANGUAGE plpgsql AS $$ BEGIN RAISE 'caught as %', current_user; END $$",
		"CREATE OPERATOR public.+ (LEFTARG = bigint, RIGHTARG = bigint, FUNCTION = public.bad)",
		"CREATE TEMPORARY TABLE streams (name text)",
		"SET search_path = pg_temp, public, pg_catalog",
		"SELECT felix.append('orders', 'a')",
		"SELECT felix.append_batch('orders', ARRAY['a']::bytea[])",
	} {
		exec(t, m, sql)
	}
}

// Nothing in the schema is granted to PUBLIC, regardless of default privileges. Every SECURITY DEFINER function has a
// search_path with no user schema before the system's.
func TestNothingIsPublic(t *testing.T) {
	d := newDatabaseOf(t, shared, false)
	c := d.connect()
	exec(t, c, "ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO PUBLIC")
	exec(t, c, "ALTER DEFAULT PRIVILEGES GRANT ALL ON FUNCTIONS TO PUBLIC")
	exec(t, c, "ALTER DEFAULT PRIVILEGES GRANT ALL ON SCHEMAS TO PUBLIC")
	if _, err := pglog.Migrate(bounded(t), d.dsn()); err != nil {
		t.Fatal(err)
	}
	for what, sql := range map[string]string{
		"functions for everybody": "SELECT count(*) FROM pg_proc p, aclexplode(coalesce(p.proacl, acldefault('f', p.proowner))) a WHERE p.pronamespace = 'felix'::regnamespace AND a.grantee = 0",
		"tables for everybody":    "SELECT count(*) FROM pg_class p, aclexplode(p.relacl) a WHERE p.relnamespace = 'felix'::regnamespace AND a.grantee = 0",
		"a schema for everybody":  "SELECT count(*) FROM pg_namespace p, aclexplode(p.nspacl) a WHERE p.nspname = 'felix' AND a.grantee = 0",
		"functions with their owner's rights and no search_path": "SELECT count(*) FROM pg_proc p WHERE p.pronamespace = 'felix'::regnamespace " +
			"AND p.prosecdef AND NOT 'search_path=pg_catalog, pg_temp' = ANY (coalesce(p.proconfig, '{}'))",
		"functions that are missing": "SELECT 26 - count(*) FROM pg_proc p WHERE p.pronamespace = 'felix'::regnamespace",
	} {
		var n int
		if err := c.QueryRow(bounded(t), sql).Scan(&n); err != nil || n != 0 {
			t.Errorf("%d %s: %v", n, what, err)
		}
	}
}

// Migration rejects an existing schema owned by another role, which could replace the SECURITY DEFINER functions. It
// accepts the migrating role's own schema.
func TestForeignSchemaIsRejected(t *testing.T) {
	d := newDatabaseOf(t, shared, false)
	c := d.connect()
	role := d.name + "_mallory"
	exec(t, c, "CREATE ROLE "+role)
	exec(t, c, "CREATE SCHEMA felix AUTHORIZATION "+role)
	if _, err := pglog.Migrate(bounded(t), d.dsn()); err == nil || !strings.Contains(err.Error(), "belongs to "+role) {
		t.Errorf("migrated: %v", err)
	}
	exec(t, c, "ALTER SCHEMA felix OWNER TO postgres")
	if _, err := pglog.Migrate(bounded(t), d.dsn()); err != nil {
		t.Error(err)
	}
}

// Stream names with special characters are quoted correctly, in the database and in statements suggested to users.
func TestStreamNamesAreQuoted(t *testing.T) {
	d := newDatabase(t)
	b := startBroker(t, polls(100e6))
	c := d.connect()
	for i, name := range []string{
		`x'); DROP SCHEMA felix CASCADE; --`, `a"b`, `%s%d$1`, `\'); DROP SCHEMA felix CASCADE; --`, `ünïcode ☃`, ` `, strings.Repeat("n", 255),
	} {
		shown := fmt.Sprint("n", i)
		b.createNamed(shown, admin.Database{DSNFile: d.file, Stream: name})
		s := client.Stream{Namespace: "default", Name: shown}
		if r, err := b.client.Publish(bounded(t), s, client.Message{Payload: []byte("a")}); err != nil || r.Offset != 0 {
			t.Errorf("%q: %d %v", name, r.Offset, err)
		}
		exec(t, c, "SELECT felix.append($1, 'b')", name)
		sub, err := b.client.Subscribe(bounded(t), s, client.SubscribeConfig{Start: client.Earliest()})
		if err != nil {
			t.Fatal(err)
		}
		expectRecords(t, sub, 0, "a", "b")
		_ = sub.Close()
		// The suggested statement works as described.
		exec(t, c, "DELETE FROM felix.records r USING felix.streams s WHERE s.id = r.stream AND s.name = $1", name)
		testkit.Eventually(t, "gone back", func() bool {
			return strings.Contains(b.shard(shown).Error+b.shard(shown).Detail, "SELECT felix.open_stream")
		})
		text := b.shard(shown).Error + b.shard(shown).Detail
		_, text, _ = strings.Cut(text, "next offset is 0; run ")
		text, _, _ = strings.Cut(text, " to resume after")
		exec(t, c, text)
		testkit.Eventually(t, "going on", func() bool { return b.shard(shown).Error == "" })
	}
	if _, err := c.Exec(bounded(t), "SELECT felix.create_stream(repeat('n', 256))"); stateOf(err) != "23514" {
		t.Errorf("256 bytes: %v", err)
	}
}

// Two tenants' streams of the same name, each in the database of its tenant's DSN file, are isolated.
func TestOneNameInTwoTenants(t *testing.T) {
	dir := t.TempDir()
	b := startBroker(t, polls(100e6), func(c *broker.Config) { c.Postgres.Dir = dir })
	for i, tenant := range []string{"t1", "t2"} {
		d := newDatabase(t)
		if err := os.Mkdir(filepath.Join(dir, tenant), 0o700); err != nil {
			t.Fatal(err)
		}
		d.file = filepath.Join(dir, tenant, "shop")
		d.write(d.dsn())
		name := admin.Name{Tenant: tenant, Namespace: "default", Stream: orders}
		spec := admin.StreamSpec{Name: name, Durability: "Postgres", Database: admin.Database{DSNFile: "shop"}}
		if _, _, err := b.Admin().CreateStream(bounded(t), spec, rand.Text()); err != nil {
			t.Fatal(err)
		}
		exec(t, d.connect(), "SELECT felix.append('orders', 'a') FROM generate_series(0, $1) i", i)
		testkit.Eventually(t, "records", func() bool {
			st, err := b.Admin().Stream(bounded(t), name)
			return err == nil && st.Shards[0].NextOffset == uint64(i+1)
		})
	}
	spec := admin.StreamSpec{
		Name: admin.Name{Tenant: "t1", Namespace: "default", Stream: "theirs"}, Durability: "Postgres",
		Database: admin.Database{DSNFile: filepath.Join(dir, "t2", "shop"), Stream: orders},
	}
	if _, _, err := b.Admin().CreateStream(bounded(t), spec, rand.Text()); err == nil {
		t.Error("a stream of t1 in the database of t2")
	}
}
