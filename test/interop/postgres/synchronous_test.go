package postgres

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// shortConnect and shortStatements make a commit overdue after 3 s.
const shortConnect = "&connect_timeout=2"

func shortStatements(c *broker.Config) { c.Postgres.StatementTimeout = broker.Duration(time.Second) }

func countRows(t *testing.T, c rower, from string) (n int) {
	t.Helper()
	testkit.Must(t, c.QueryRow(bounded(t), "SELECT count(*) FROM "+from).Scan(&n))
	return n
}

// synchronousPair returns a primary and its synchronous standby.
func synchronousPair(t *testing.T) (primary, standby *database) {
	t.Helper()
	primary = newDatabaseOf(t, ownServer(t, "fsync=off", "client_connection_check_interval=50"), true)
	c := primary.connect()
	exec(t, c, "ALTER SYSTEM SET synchronous_standby_names = walreceiver")
	exec(t, c, "SELECT pg_reload_conf()")
	return primary, replicaOf(t, primary)
}

const waitingCommits = "pg_stat_activity WHERE wait_event = 'SyncRep'"

func TestSynchronousStandbyIsDown(t *testing.T) {
	t.Parallel()
	for _, route := range []string{"direct", "PgBouncer"} {
		t.Run(route, func(t *testing.T) {
			t.Parallel()
			d, standby := synchronousPair(t)
			dsn, c := d.dsn(), d.connect()
			if route == "PgBouncer" {
				dsn = startPgBouncer(t, d, "transaction") + "&default_query_exec_mode=exec"
			}
			d.write(dsn + shortConnect)
			b := startBroker(t, shortStatements, polls(time.Second))
			const others = 8
			b.createMany(d, others)
			b.create(d)
			appendTo(t, c, "replicated")
			testkit.Must(t, standby.server.Kill())

			b.retain(admin.Retention{MaxBytes: 1})
			testkit.Eventually(t, "retention waits for the standby", func() bool { return countRows(t, c, waitingCommits) == 1 })
			var unknown sync.Map
			for round := range 3 {
				var publishes sync.WaitGroup
				for i := range others {
					publishes.Go(func() {
						payload := fmt.Sprint(round, "/", i)
						_, err := b.client.Publish(bounded(t), client.Stream{Namespace: "default", Name: fmt.Sprint("s", i)}, client.Message{Payload: []byte(payload)})
						if errors.Is(err, client.ErrOutcomeUnknown) {
							unknown.Store(payload, true)
						} else if !errors.Is(err, client.ErrRetryable) {
							t.Errorf("publish %s: got %v, want a retryable error or an unknown outcome", payload, err)
						}
					})
				}
				publishes.Wait()
			}
			if n := countRows(t, c, "felix.records WHERE payload <> 'replicated'"); n != 0 {
				t.Fatalf("got %d visible records that the standby lacks, want 0", n)
			}
			testkit.Eventually(t, "the error and the status name the standby", func() bool {
				_, err := b.publish("rejected")
				return strings.Contains(fmt.Sprint(err), "standby is down; nothing was written") && strings.Contains(b.readinessMessage(), "standby")
			})
			const writers = "pg_stat_activity WHERE application_name = 'felix' AND backend_xid IS NOT NULL AND query = 'COMMIT'"
			if n := countRows(t, c, writers); n > 5 {
				t.Errorf("got %d unfinished commits, want at most 3 publishes, retention and a test notification", n)
			}

			b.restart()
			b.awaitProblem("")
			expectRecords(t, b.subscribe(client.Earliest()), 0, "replicated")
			if n := countRows(t, c, "felix.records"); n != 1 {
				t.Errorf("after the broker's restart: got %d visible records, want 1", n)
			}
			if err := b.Admin().DeleteStream(bounded(t), nameOf(orders)); !strings.Contains(fmt.Sprint(err), "was not deleted") {
				t.Fatalf("delete the stream: got %v, want a rejection", err)
			}

			testkit.Must(t, standby.server.Run(bounded(t)))
			testkit.Eventually(t, "the commits finish", func() bool { return countRows(t, c, writers) == 0 })
			for _, payload := range storedPayloads(t, d) {
				if _, ok := unknown.Load(payload); !ok && payload != "replicated" {
					t.Errorf("%q is stored, but its error reported that nothing was written", payload)
				}
			}
			b.publishWithRetry("resumed")
			testkit.Must(t, b.Admin().DeleteStream(bounded(t), nameOf(orders)))

			exec(t, c, "ALTER SYSTEM SET synchronous_standby_names = 'ANY 2 (walreceiver, missing)'")
			exec(t, c, "SELECT pg_reload_conf()")
			testkit.Eventually(t, "the standby is one of a quorum", func() bool { return countRows(t, c, "pg_stat_replication WHERE sync_state = 'quorum'") == 1 })
			if err := b.Admin().DeleteStream(bounded(t), nameOf("s0")); !strings.Contains(fmt.Sprint(err), "was not deleted") {
				t.Errorf("delete a stream with one of two standbys: got %v, want a rejection", err)
			}
		})
	}
}

// The server reports success for a commit whose wait for the standby an administrator has canceled.
func TestUnreplicatedCommitIsNotAcknowledged(t *testing.T) {
	t.Parallel()
	d := newDatabaseOf(t, ownServer(t, "client_min_messages=error"), true)
	exec(t, d.connect(), "SELECT felix.create_stream('orders')")
	exec(t, d.connect(), "ALTER SYSTEM SET synchronous_standby_names = missing")
	testkit.Must(t, d.server.Stop())
	testkit.Must(t, d.server.Run(bounded(t)))
	b, c := startBroker(t), d.connect()
	b.create(d)
	var publish sync.WaitGroup
	defer publish.Wait()
	publish.Go(func() {
		if _, err := b.publish("a"); !errors.Is(err, client.ErrOutcomeUnknown) {
			t.Errorf("publish: got %v, want an unknown outcome", err)
		}
	})
	testkit.Eventually(t, "the publish waits for the standby", func() bool { return countRows(t, c, waitingCommits) == 1 })
	exec(t, c, "SELECT pg_cancel_backend(pid) FROM "+waitingCommits)
}

// The connection stays open, so only the server can tell that the commit is not waiting for a standby.
func TestCommitWithoutResponseReleasesItsConnection(t *testing.T) {
	t.Parallel()
	d := newDatabase(t)
	p := startProxy(t, d.host())
	d.write(d.dsnAt(p) + "&default_query_exec_mode=exec" + shortConnect)
	b := startBroker(t, shortStatements, polls(time.Second), func(c *broker.Config) { c.Postgres.Connections = 4 })
	b.create(d)
	p.dropResponsesTo("felix.publish(")
	testkit.Eventually(t, "an unknown outcome", func() bool {
		_, err := b.publish("a")
		return errors.Is(err, client.ErrOutcomeUnknown)
	})
	p.dropResponsesTo("")
	b.publishWithRetry("b")
}
