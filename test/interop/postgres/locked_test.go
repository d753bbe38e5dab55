package postgres

import (
	"crypto/rand"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// createMany creates n streams named s0, s1, ... in a database.
func (b *testBroker) createMany(d *database, n int) {
	b.t.Helper()
	for i := range n {
		b.createNamed(fmt.Sprint("s", i), admin.Database{DSNFile: d.file})
	}
}

func (b *testBroker) createNamed(name string, db admin.Database) {
	b.t.Helper()
	_, _, err := b.Admin().CreateStream(bounded(b.t), admin.StreamSpec{Name: nameOf(name), Durability: "Postgres", Database: db}, rand.Text())
	if err != nil {
		b.t.Fatal(err)
	}
	testkit.Eventually(b.t, "stream "+name, func() bool { return b.shard(name).Error == "" })
}

// connections counts a broker's connections to a database.
func connections(t testing.TB, c rower, name string) (n int) {
	t.Helper()
	if err := c.QueryRow(bounded(t), "SELECT count(*) FROM pg_stat_activity WHERE datname = $1 AND application_name = 'felix'", name).Scan(&n); err != nil {
		t.Fatal(err)
	}
	return n
}

// A transaction locks more streams than the broker has connections. Publishes to those streams are rejected in bounded
// time, publishes to others succeed, and every stream can be read.
func TestTransactionLocksManyStreams(t *testing.T) {
	d := newDatabase(t)
	b := startBroker(t, func(c *broker.Config) {
		c.Postgres.Connections = 4                               // publishes share one connection, for a second each
		c.Postgres.StatementTimeout = broker.Duration(time.Hour) // a read that waits for a publish outlasts the test
	})
	const held = 6
	b.createMany(d, held)
	b.create(d)
	b.awaitListening()
	sub := b.subscribe(client.Earliest())
	c := d.connect()
	tx := begin(t, c)
	for i := range held {
		exec(t, tx, fmt.Sprintf("SELECT felix.append('s%d', 'held')", i))
	}
	pending := make([]*client.Pending, held)
	for i := range pending {
		p, err := b.client.NewPublisher(client.Stream{Namespace: "default", Name: fmt.Sprint("s", i)}, client.PublisherConfig{Idempotent: true})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = p.Close(bounded(t)) }()
		if pending[i], err = p.Publish(bounded(t), client.Message{Payload: []byte("waits")}); err != nil {
			t.Fatal(err)
		}
	}
	began := time.Now()
	appendTo(t, d.connect(), "a") // delivered although all publishes are blocked
	expectRecords(t, sub, 0, "a")
	testkit.TimeLimit(t, "reading", time.Since(began), 15*time.Second)
	if at, err := b.publish("b"); err != nil || at != 1 {
		t.Fatal(at, err)
	}
	expectRecords(t, sub, 1, "b")
	if n := connections(t, c, d.name); n > 4+1 {
		t.Errorf("%d connections", n)
	}
	commit(t, tx)
	for i, p := range pending {
		if r, err := p.Wait(bounded(t)); err != nil || r.Offset != 1 {
			t.Error(i, r.Offset, err)
		}
	}
}

// A stream costs one or two goroutines and no connection, whether idle or busy. A notification causes a read of only
// its own stream.
func TestManyStreams(t *testing.T) {
	d := newDatabase(t)
	b := startBroker(t, polls(2*time.Second))
	n := 300 // a thousand take a minute to create and give the same result
	before := runtime.NumGoroutine()
	b.createMany(d, n)
	b.awaitListening()
	c := d.connect()
	if each := float64(runtime.NumGoroutine()-before) / float64(n); each > 3 {
		t.Errorf("%.1f goroutines for each of %d streams", each, n)
	}
	time.Sleep(time.Second) // let the work caused by their creation finish
	used, reads := cpu(t), b.count("felix_postgres_reads_total")
	idle := measure()
	used, reads = cpu(t)-used, b.count("felix_postgres_reads_total")-reads
	t.Logf("%d idle streams: %v of CPU in %v, %v reads of the database", n, used, idle, reads)
	if used > idle/2 || reads > (1+idle.Seconds()/2)*float64(n) {
		t.Errorf("%v of CPU and %v reads in %v, with a poll interval of 2 s", used, reads, idle)
	}
	if n := connections(t, c, d.name); n > 8+1 {
		t.Errorf("%d connections", n)
	}
	exec(t, c, "SELECT felix.append('s' || i, 'a') FROM generate_series(0, $1) i", n-1)
	for i := range n {
		if i%100 == 0 {
			sub, err := b.client.Subscribe(bounded(t), client.Stream{Namespace: "default", Name: fmt.Sprint("s", i)}, client.SubscribeConfig{Start: client.Earliest()})
			if err != nil {
				t.Fatal(err)
			}
			expectRecords(t, sub, 0, "a")
			_ = sub.Close()
		}
	}
}

// Two transactions append to two streams in opposite order. PostgreSQL aborts one with a deadlock error (40P01), which
// leaves no records, and the other commits.
func TestStreamsInOppositeOrder(t *testing.T) {
	d := newDatabase(t)
	b := startBroker(t)
	b.createMany(d, 1)
	b.create(d)
	b.awaitListening()
	sub := b.subscribe(client.Earliest())
	results := make(chan error, 2)
	start := make([]pgx.Tx, 2)
	for i, first := range []string{"s0", orders} {
		start[i] = begin(t, d.connect())
		exec(t, start[i], "SELECT felix.append($1, 'x')", first)
	}
	for i, second := range []string{orders, "s0"} {
		go func() {
			_, err := start[i].Exec(bounded(t), "SELECT felix.append($1, 'x')", second)
			if err == nil {
				err = start[i].Commit(bounded(t))
			} else {
				_ = start[i].Rollback(bounded(t))
			}
			results <- err
		}()
	}
	var states []string
	for range 2 {
		if err := <-results; err != nil {
			states = append(states, stateOf(err))
		}
	}
	if len(states) != 1 || states[0] != "40P01" {
		t.Errorf("got %v", states)
	}
	expectRecords(t, sub, 0, "x")
	var next string
	if err := d.connect().QueryRow(bounded(t), "SELECT string_agg(e.next_offset::text, ',') FROM felix.streams s, felix.ends(s.id) e").Scan(&next); err != nil || next != "1,1" {
		t.Error(next, err)
	}
}

// A prepared transaction locks its stream even after its session has ended. Publishes are rejected until it commits.
func TestPreparedTransactionLocksStream(t *testing.T) {
	d := newDatabase(t)
	b := startBroker(t, polls(200e6), func(c *broker.Config) { c.Postgres.StatementTimeout = broker.Duration(300 * time.Millisecond) })
	b.create(d)
	sub := b.subscribe(client.Earliest())
	c := d.connect()
	tx := begin(t, c)
	appendTo(t, tx, "never")
	if _, err := tx.Exec(bounded(t), "PREPARE TRANSACTION 'notified'"); stateOf(err) != "0A000" {
		t.Errorf("prepared: %v", err)
	}
	tx = begin(t, d.connect())
	exec(t, tx, "SET LOCAL felix.notify = off")
	appendTo(t, tx, "a")
	exec(t, tx, "SAVEPOINT s")
	appendTo(t, tx, "never")
	exec(t, tx, "ROLLBACK TO s")
	exec(t, tx, "PREPARE TRANSACTION '"+d.name+"'")
	testkit.Eventually(t, "a publish that is refused for it", func() bool { // and not because of an unrelated timeout
		at, err := b.publish("never")
		if err == nil {
			t.Fatalf("published at %d", at)
		}
		return strings.Contains(err.Error(), " lock")
	})
	expectNoRecords(t, sub)
	exec(t, c, "COMMIT PREPARED '"+d.name+"'")
	if at := b.publishWithRetry("b"); at != 1 {
		t.Errorf("offset %d", at)
	}
	expectRecords(t, sub, 0, "a", "b")
}

// Brokers cancel no statement, so the server must end the reads that they give up.
func TestHistorySubscriberOutlastsLockedTable(t *testing.T) {
	t.Parallel()
	d := newDatabase(t)
	c := d.connect()
	exec(t, c, "SELECT felix.create_stream('orders')")
	appendTo(t, c, "a")
	d.write(startPgBouncer(t, d, "transaction") + "&default_query_exec_mode=exec")
	b := startBroker(t, shortStatements, withoutListen, polls(time.Second))
	b.create(d)
	tx := begin(t, d.connect())
	exec(t, tx, "LOCK felix.records")
	sub := b.subscribe(client.Earliest())
	testkit.Eventually(t, "the history read fails", func() bool { return b.count("felix_subscriptions_ended_total") > 0 })
	if n := countRows(t, c, "pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'"); n > 8 {
		t.Errorf("got %d waiting sessions, want at most the pool's 8", n)
	}
	commit(t, tx)
	expectRecords(t, sub, 0, "a")
}
