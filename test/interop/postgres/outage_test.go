package postgres

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"felix.dev/felix/broker/pglog/pgserver"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// serverDir returns a data directory for a server, which runs as another user.
func serverDir(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "felix-postgres")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	return dir
}

// ownServer starts a dedicated server, which the test may stop or reconfigure.
func ownServer(t testing.TB, settings ...string) *pgserver.Server {
	t.Helper()
	s, err := pgserver.Start(bounded(t), serverDir(t), settings...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Kill(); err != nil {
			t.Error(err)
		}
	})
	return s
}

// The database is killed and restarted under load. The same subscription receives each committed record once and in
// order, and other streams are unaffected.
func TestDatabaseIsRestartedUnderLoad(t *testing.T) {
	s := ownServer(t)
	d := newDatabaseOf(t, s, true)
	b := startBroker(t, polls(500*time.Millisecond))
	b.create(d)
	b.awaitListening()
	sub := b.subscribe(client.Earliest())

	const writers = 4
	stop := make(chan struct{})
	var wg sync.WaitGroup
	var mu sync.Mutex
	acked := map[string]bool{} // known to be committed
	for w := range writers {
		wg.Go(func() {
			for i := 0; ; i++ {
				select {
				case <-stop:
					return
				default:
				}
				payload := fmt.Sprintf("%d.%d", w, i)
				if w == 0 { // over QUIC
					p, err := b.client.NewPublisher(ordersStream, client.PublisherConfig{Idempotent: true})
					if err != nil {
						t.Error(err)
						return
					}
					pending, err := p.Publish(bounded(t), client.Message{Payload: []byte(payload)})
					if err == nil {
						_, err = pending.Wait(bounded(t))
					}
					if cerr := p.Close(bounded(t)); cerr != nil || err != nil {
						continue
					}
				} else if err := appendOnce(t.Context(), d.dsn(), payload); err != nil {
					time.Sleep(20 * time.Millisecond)
					continue
				}
				mu.Lock()
				acked[payload] = true
				mu.Unlock()
			}
		})
	}
	busy := func(n int) func() bool {
		return func() bool {
			mu.Lock()
			defer mu.Unlock()
			return len(acked) >= n
		}
	}
	testkit.Eventually(t, "load", busy(50))
	if err := s.Kill(); err != nil {
		t.Fatal(err)
	}
	other := client.Stream{Namespace: "default", Name: "demo"}
	if _, err := b.client.Publish(bounded(t), other, client.Message{Payload: []byte("x")}); err != nil {
		t.Errorf("another stream: %v", err)
	}
	b.awaitProblem("database")
	if err := s.Run(bounded(t)); err != nil {
		t.Fatal(err)
	}
	mu.Lock()
	before := len(acked)
	mu.Unlock()
	testkit.Eventually(t, "load again", busy(before+50))
	close(stop)
	wg.Wait()
	b.awaitProblem("")

	var rows int
	if err := d.connect().QueryRow(bounded(t), "SELECT count(*) FROM felix.records").Scan(&rows); err != nil {
		t.Fatal(err)
	}
	seen := map[string]bool{}
	for offset := range uint64(rows) {
		e, err := sub.Next(bounded(t))
		if err != nil {
			t.Fatal(err)
		}
		if e.Offset != offset || seen[string(e.Payload)] {
			t.Fatalf("got %d %q, want offset %d", e.Offset, e.Payload, offset)
		}
		seen[string(e.Payload)] = true
	}
	for payload := range acked {
		if !seen[payload] {
			t.Errorf("%q was committed and did not come", payload)
		}
	}
	t.Logf("%d records committed, %d of them acknowledged", rows, len(acked))
}

// appendOnce appends over a new connection and does not retry.
func appendOnce(ctx context.Context, dsn, payload string) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	c, err := pgx.Connect(ctx, dsn)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close(context.Background()) }()
	_, err = c.Exec(ctx, "SELECT felix.append($1, $2)", orders, []byte(payload))
	return err
}

// A broker that starts while the database is down serves its other streams, and this one once the database is up.
func TestDatabaseIsDownAtStart(t *testing.T) {
	s := ownServer(t)
	d := newDatabaseOf(t, s, true)
	b := startBroker(t, polls(300*time.Millisecond))
	b.create(d)
	appendTo(t, d.connect(), "a")
	if err := s.Stop(); err != nil {
		t.Fatal(err)
	}
	b.restart()
	b.awaitProblem("database")
	if _, err := b.publish("lost"); err == nil || errors.Is(err, client.ErrOutcomeUnknown) {
		t.Errorf("published: %v", err)
	}
	if err := s.Run(bounded(t)); err != nil {
		t.Fatal(err)
	}
	b.awaitProblem("")
	expectRecords(t, b.subscribe(client.Earliest()), 0, "a")
}

// After rotation to a wrong password, open connections keep working and readiness reports the problem. The broker then
// picks up the correct password.
func TestWrongPasswordIsRotatedIn(t *testing.T) {
	d := newDatabase(t)
	c := d.connect()
	role := d.name + "_broker"
	exec(t, c, "CREATE ROLE "+role+" LOGIN PASSWORD 'first' IN ROLE felix_owner")
	d.write(d.dsnOf(role, "first"))
	b := startBroker(t, polls(200*time.Millisecond))
	b.create(d)
	b.awaitListening()
	sub := b.subscribe(client.Earliest())
	appendTo(t, c, "a")
	expectRecords(t, sub, 0, "a")

	d.write(d.dsnOf(role, "wrong"))
	testkit.Eventually(t, "a note", func() bool { return strings.Contains(b.readinessMessage(), "password authentication failed") })
	if s := b.shard(orders); s.Error != "" || !strings.Contains(s.Note, "password authentication failed") {
		t.Errorf("the stream has error %q and note %q", s.Error, s.Note)
	}
	appendTo(t, c, "b")
	expectRecords(t, sub, 1, "b")
	if _, err := b.publish("c"); err != nil {
		t.Error(err)
	}
	expectRecords(t, sub, 2, "c")

	exec(t, c, "ALTER ROLE "+role+" PASSWORD 'second'")
	d.write(d.dsnOf(role, "second"))
	testkit.Eventually(t, "no note", func() bool { return b.readinessMessage() == "" })
	exec(t, c, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = $1", role)
	appendTo(t, c, "d")
	expectRecords(t, sub, 3, "d")
	for i, text := range []string{"", "hello=there%zz://"} {
		d.write(text)
		testkit.Eventually(t, "a note", func() bool {
			return strings.Contains(b.readinessMessage(), "does not contain a PostgreSQL connection string")
		})
		if strings.Contains(b.readinessMessage(), "hello") {
			t.Error("the text of the file is shown")
		}
		appendTo(t, c, "e")
		expectRecords(t, sub, uint64(4+i), "e")
	}
}

// A stream on a read-only replica is polled, because LISTEN is unavailable there, and rejects publishes.
func TestReadOnlyReplica(t *testing.T) {
	s := ownServer(t)
	d := newDatabaseOf(t, s, true)
	primary := d.connect()
	exec(t, primary, "SELECT felix.create_stream('orders')")
	appendTo(t, primary, "a")
	d.write(replicaOf(t, d).dsn())

	b := startBroker(t, polls(100*time.Millisecond))
	b.create(d)
	sub := b.subscribe(client.Earliest())
	expectRecords(t, sub, 0, "a")
	appendTo(t, primary, "b")
	expectRecords(t, sub, 1, "b")
	_, err := b.publish("never")
	var refused *client.Error
	if !errors.As(err, &refused) || errors.Is(err, client.ErrOutcomeUnknown) || !errors.Is(err, client.ErrRetryable) {
		t.Errorf("published: %v", err)
	}
	testkit.Eventually(t, "a note", func() bool { return strings.Contains(b.readinessMessage(), "LISTEN") })
	b.awaitProblem("") // the stream is available
}

// After a rollback of the database, no record replaces one that was already delivered.
func TestDatabaseRollback(t *testing.T) {
	d := newDatabase(t)
	b := startBroker(t, polls(100*time.Millisecond))
	b.create(d)
	sub := b.subscribe(client.Earliest())
	c := d.connect()
	for _, p := range []string{"a", "b", "c"} {
		appendTo(t, c, p)
	}
	expectRecords(t, sub, 0, "a", "b", "c")
	exec(t, c, "DELETE FROM felix.records WHERE log_offset >= 1")
	b.awaitProblem("rolled back")
	if _, err := b.publish("x"); err == nil {
		t.Error("published")
	}
	for range 3 { // pass the delivered offsets with different records
		appendTo(t, c, "other")
	}
	expectNoRecords(t, sub)
	b.awaitProblem("rolled back")
	exec(t, c, "DELETE FROM felix.records WHERE log_offset >= 1")
	exec(t, c, "SELECT felix.open_stream('orders', 7)")
	b.awaitProblem("")
	appendTo(t, c, "d")
	e, err := sub.Next(bounded(t))
	if err != nil || e.Offset != 7 || string(e.Payload) != "d" || e.Skipped != 4 {
		t.Errorf("got %+v %v", e, err)
	}
}
