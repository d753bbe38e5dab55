package postgres

import (
	"testing"

	"github.com/jackc/pgx/v5"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// Above READ COMMITTED, a transaction gets a serialization failure even if retention has removed the append that it
// missed.
func TestIsolationLevelsAndRetention(t *testing.T) {
	d := newDatabase(t)
	c := d.connect()
	for i, make := range []string{"SELECT felix.create_stream('orders')", "SELECT felix.open_stream('orders', 0)"} {
		exec(t, c, make)
		tx, err := d.connect().BeginTx(bounded(t), pgx.TxOptions{IsoLevel: pgx.RepeatableRead})
		if err != nil {
			t.Fatal(err)
		}
		exec(t, tx, "SELECT 1") // takes the snapshot
		at := appendTo(t, c, "first")
		exec(t, c, "SELECT felix.trim_stream('orders', 0, NULL, 100)")
		if _, err := tx.Exec(bounded(t), "SELECT felix.append('orders', 'second')"); stateOf(err) != "40001" {
			t.Errorf("%v", err)
		}
		if err := tx.Rollback(bounded(t)); err != nil {
			t.Fatal(err)
		}
		if next := appendTo(t, c, "third"); next != at+1 {
			t.Errorf("offset %d behind %d", next, at)
		}
		if i == 0 { // the next append is made as a broker would
			exec(t, c, "DELETE FROM felix.streams")
			exec(t, c, "DELETE FROM felix.records")
		}
	}
}

// Above READ COMMITTED, a transaction that conflicts with another's append gets the usual serialization failure. Its
// retry is stored in order.
func TestIsolationLevelsAboveReadCommitted(t *testing.T) {
	d := newDatabase(t)
	b := startBroker(t)
	b.create(d)
	b.awaitListening()
	for i, level := range []pgx.TxIsoLevel{pgx.RepeatableRead, pgx.Serializable} {
		one, other := d.connect(), d.connect()
		tx, err := one.BeginTx(bounded(t), pgx.TxOptions{IsoLevel: level})
		if err != nil {
			t.Fatal(err)
		}
		exec(t, tx, "SELECT 1") // takes the snapshot
		appendTo(t, other, "first")
		if _, err := tx.Exec(bounded(t), "SELECT felix.append('orders', 'second')"); stateOf(err) != "40001" {
			t.Fatalf("%s: %v", level, err)
		}
		if err := tx.Rollback(bounded(t)); err != nil {
			t.Fatal(err)
		}
		if tx, err = one.BeginTx(bounded(t), pgx.TxOptions{IsoLevel: level}); err != nil {
			t.Fatal(err)
		}
		appendTo(t, tx, "second")
		commit(t, tx)
		sub := b.subscribe(client.At(uint64(2 * i)))
		expectRecords(t, sub, uint64(2*i), "first", "second")
	}
}

// Appends create no versions of the stream's row, which would slow later appends while an old snapshot, such as a
// dump's, is open.
func TestAppendsBesideAnOldSnapshot(t *testing.T) {
	d := newDatabase(t)
	c := d.connect()
	exec(t, c, "SELECT felix.create_stream('orders')")
	old, err := d.connect().BeginTx(bounded(t), pgx.TxOptions{IsoLevel: pgx.RepeatableRead})
	if err != nil {
		t.Fatal(err)
	}
	exec(t, old, "SELECT count(*) FROM felix.streams")
	place := func() (at string) {
		if err := c.QueryRow(bounded(t), "SELECT ctid::text FROM felix.streams").Scan(&at); err != nil {
			t.Fatal(err)
		}
		return at
	}
	before := place()
	for range 100 {
		exec(t, c, "SELECT felix.append('orders', 'x')")
		exec(t, c, "SELECT felix.append_batch('orders', ARRAY['x', 'y']::bytea[])")
		exec(t, c, "SELECT felix.publish('orders', '{f}', '{0}', '{0}', '{0}', '{1}', '{x}')")
	}
	if after := place(); after != before {
		t.Errorf("the row was at %s and is at %s", before, after)
	}
	if at := appendTo(t, c, "x"); at != 400 {
		t.Errorf("offset %d", at)
	}
	if err := old.Rollback(bounded(t)); err != nil {
		t.Error(err)
	}
}

// Sessions still use the index for records after planning against an empty table with matching statistics.
func TestPlansOfAnEmptyTable(t *testing.T) {
	d := newDatabase(t)
	c := d.connect()
	if majorVersion(t, c) < 15 {
		t.Skip("PostgreSQL 14 cannot flush its statistics on request")
	}
	exec(t, c, "ALTER TABLE felix.records SET (autovacuum_enabled = off)")
	b := startBroker(t)
	b.create(d)
	b.awaitListening()
	sub := b.subscribe(client.Earliest())
	exec(t, c, "VACUUM ANALYZE")
	var before, after int64
	scans := func(n *int64) {
		exec(t, c, "SELECT pg_stat_force_next_flush()")
		if err := c.QueryRow(bounded(t), "SELECT coalesce(sum(seq_scan), 0) FROM pg_stat_user_tables WHERE schemaname = 'felix' AND relname <> 'schema_versions'").Scan(n); err != nil {
			t.Fatal(err)
		}
	}
	scans(&before)
	for i := range 20 {
		appendTo(t, c, "a")
		exec(t, c, "SELECT felix.append_batch('orders', ARRAY['b']::bytea[])")
		if _, err := b.publish("c"); err != nil {
			t.Fatal(err)
		}
		exec(t, c, "SELECT felix.trim_stream('orders', 1000, '1 hour', 10)")
		expectRecords(t, sub, uint64(3*i), "a", "b", "c")
	}
	b.stop() // its connections' statistics are flushed when they close
	testkit.Eventually(t, "their end", func() bool { return connections(t, c, d.name) == 0 })
	scans(&after)
	if after != before {
		t.Errorf("%d scans of whole tables", after-before)
	}
}
