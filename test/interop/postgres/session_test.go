package postgres

import (
	"strings"
	"testing"

	"felix.dev/felix/broker/pglog"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func TestSynchronousCommitLevel(t *testing.T) {
	d := newDatabase(t)
	c := d.connect()
	exec(t, c, "ALTER TABLE felix.records ADD level text DEFAULT current_setting('synchronous_commit')")
	for _, tc := range []struct{ server, dsn, want string }{
		{"off", d.dsn(), "on"},
		{"off", startPgBouncer(t, d, "transaction") + "&default_query_exec_mode=exec", "on"},
		{"remote_apply", d.dsn(), "remote_apply"},
		{"on", d.dsn() + "&synchronous_commit=off", "off"},
		{"on", d.dsn() + "&options=--synchronous-commit%3Doff", "off"},
	} {
		exec(t, c, "ALTER DATABASE "+d.name+" SET synchronous_commit = "+tc.server)
		exec(t, c, "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE datname = $1 AND pid <> pg_backend_pid()", d.name)
		d.write(tc.dsn)
		b := startBroker(t, withoutListen)
		b.create(d)
		var got string
		testkit.Must(t, c.QueryRow(bounded(t), "SELECT level FROM felix.records WHERE log_offset = $1", b.publishWithRetry("a")).Scan(&got))
		if got != tc.want {
			t.Errorf("publish to %s with the default %s: got synchronous_commit = %s, want %s", tc.dsn, tc.server, got, tc.want)
		}
		b.stop()
	}
}

func TestNotificationsInOtherEncodings(t *testing.T) {
	for _, encoding := range []string{"LATIN1", "SQL_ASCII"} {
		d, c := newDatabaseOf(t, shared, false), connect(t, shared.DSN())
		d.name += "_encoded"
		exec(t, c, "CREATE DATABASE "+d.name+" TEMPLATE template0 ENCODING "+encoding)
		d.write(d.dsn())
		_, err := pglog.Migrate(bounded(t), d.dsn())
		testkit.Must(t, err)
		exec(t, c, "ALTER DATABASE "+d.name+" SET standard_conforming_strings = off")
		b := startBroker(t) // it never polls
		b.create(d)
		b.awaitListening()
		sub := b.subscribe(client.Earliest())
		appendTo(t, d.connect(), "€\xff")
		expectRecords(t, sub, 0, "€\xff")
	}
}

func TestReadsBehindPoolerReachTheEnd(t *testing.T) {
	d := newDatabase(t)
	c := d.connect()
	for _, setting := range []string{"bytea_output = escape", "DateStyle = German", "default_transaction_isolation = serializable"} {
		exec(t, c, "ALTER DATABASE "+d.name+" SET "+setting)
	}
	d.write(startPgBouncer(t, d, "transaction") + "&default_query_exec_mode=exec")
	b := startBroker(t, withoutListen) // and it never polls
	b.create(d)
	b.awaitFirstPoll()
	appendTo(t, c, "a")
	sub := b.subscribe(client.Earliest())
	if got := sub.LiveOffset(); got != 1 {
		t.Fatalf("subscribe: got the end %d, want 1", got)
	}
	appendTo(t, c, "\\\x00")
	if events, _, err := b.client.Read(bounded(t), ordersStream, client.ReadConfig{}); err != nil || len(events) != 2 {
		t.Fatalf("read: got %d records and %v, want 2", len(events), err)
	}
	expectRecords(t, sub, 0, "a", "\\\x00")
	if records, err := b.client.Group(ordersStream, "g").Poll(bounded(t), 0, client.PollOptions{MaxRecords: 2}); err != nil || len(records) != 2 {
		t.Errorf("poll: got %d records and %v, want 2", len(records), err)
	}
}

func TestMigrationAcceptsLibpqOptions(t *testing.T) {
	d := newDatabaseOf(t, shared, false)
	_, err := pglog.Migrate(bounded(t), d.dsn()+"&keepalives=1&keepalives_idle=30&gssencmode=disable&sslcompression=0")
	testkit.Must(t, err)
}

// pgx sends a transaction's statements differently in each mode.
func TestQueryExecModes(t *testing.T) {
	d := newDatabase(t)
	for _, mode := range []string{"cache_describe", "describe_exec", "exec", "simple_protocol"} {
		d.write(d.dsn() + "&default_query_exec_mode=" + mode)
		b := startBroker(t, withoutListen)
		b.create(d)
		at := b.publishWithRetry(mode)
		expectRecords(t, b.subscribe(client.At(at)), at, mode)
		if records, err := b.client.Group(ordersStream, mode).Poll(bounded(t), 0, client.PollOptions{MaxRecords: 1}); err != nil || len(records) != 1 {
			t.Errorf("poll in mode %s: got %d records and %v, want 1", mode, len(records), err)
		}
		b.stop()
	}
}

func TestParameterRejectedByPoolerHasRemedy(t *testing.T) {
	const option, remedy = "&tcp_user_timeout=10000", "ignore_startup_parameters"
	d := newDatabaseOf(t, shared, false)
	_, err := pglog.Migrate(bounded(t), d.dsn()+option)
	testkit.Must(t, err)
	pooled := startPgBouncer(t, d, "session") + option
	if _, err := pglog.Migrate(bounded(t), pooled); err == nil || !strings.Contains(err.Error(), remedy) {
		t.Errorf("migrate through PgBouncer: got %v, want an error with %s", err, remedy)
	}
	d.write(pooled)
	b := startBroker(t)
	b.declare(d)
	b.awaitProblem(remedy)
}
