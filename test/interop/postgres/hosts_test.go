package postgres

import (
	"net"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/pglog"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func TestSilentFirstHostIsSkipped(t *testing.T) {
	unresponsive, err := net.Listen("tcp", "127.0.0.1:0") // the kernel accepts connections, and nothing reads them
	testkit.Must(t, err)
	defer unresponsive.Close()
	d := newDatabaseOf(t, shared, false)
	dsn := strings.Replace(d.dsn(), "@", "@"+unresponsive.Addr().String()+",", 1) + "&connect_timeout=1"
	d.write(dsn)
	_, err = pglog.Migrate(bounded(t), dsn)
	testkit.Must(t, err)
	b := startBroker(t)
	b.create(d)
	b.awaitListening()
	sub := b.subscribe(client.Earliest())
	appendTo(t, d.connect(), "a")
	expectRecords(t, sub, 0, "a")
}

func TestFirstTimeoutLeavesSilentHost(t *testing.T) {
	t.Parallel()
	d := newDatabase(t)
	first, second := startProxy(t, d.host()), startProxy(t, d.host())
	d.write(d.dsnAt(first, second) + shortConnect)
	b := startBroker(t, func(c *broker.Config) { c.Postgres.StatementTimeout = broker.Duration(time.Hour) })
	b.createMany(d, 8)
	b.create(d)
	b.awaitListening()
	sub, c := b.subscribe(client.Earliest()), d.connect()
	exec(t, c, "SELECT felix.append('s' || i, 'a') FROM generate_series(0, 7) i") // concurrent reads fill the pool
	testkit.Eventually(t, "connections that are idle long enough to be pinged", func() bool {
		return b.count("felix_postgres_rows_total") == 8 && countRows(t, c, `pg_stat_activity WHERE datname = current_database()
			AND application_name = 'felix' AND coalesce(state_change, now()) > now() - interval '2 s'`) == 0
	})
	first.withhold(true)
	began := time.Now()
	b.publishWithRetry("a")
	expectRecords(t, sub, 0, "a")
	appendTo(t, c, "b") // only a new listener can report it
	expectRecords(t, sub, 1, "b")
	t.Logf("delivery resumed after %v", time.Since(began))
	testkit.TimeLimit(t, "leaving the silent host", time.Since(began), 8*time.Second)
}
