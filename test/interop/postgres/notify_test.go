package postgres

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// cutListeners terminates the database's LISTEN connections.
func (d *database) cutListeners(t *testing.T) {
	t.Helper()
	exec(t, d.connect(), "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = $1 AND query = 'LISTEN felix'", d.name)
}

// After the LISTEN connection is terminated, a record without a notification arrives within a poll interval, and the
// listener reconnects.
func TestListenerReconnects(t *testing.T) {
	d := newDatabase(t)
	b := startBroker(t, polls(time.Second))
	b.create(d)
	b.awaitListening()
	sub := b.subscribe(client.Earliest())
	c := d.connect()
	appendTo(t, c, "a")
	expectRecords(t, sub, 0, "a")

	d.cutListeners(t)
	tx := begin(t, c)
	exec(t, tx, "SET LOCAL felix.notify = off")
	appendTo(t, tx, "b")
	begin := time.Now()
	commit(t, tx)
	expectRecords(t, sub, 1, "b")
	testkit.TimeLimit(t, "delivery by polling", time.Since(begin), 20*time.Second)
	b.awaitListening()
}

// If LISTEN is unavailable, streams are polled without busy-looping, and the broker stays ready and reports the
// problem.
func TestPollsWhenListenIsUnavailable(t *testing.T) {
	d := newDatabase(t)
	b := startBroker(t, polls(100*time.Millisecond), withoutListen)
	b.create(d)
	sub := b.subscribe(client.Earliest())
	c := d.connect()
	for i := range 5 {
		appendTo(t, c, fmt.Sprint(i))
		expectRecords(t, sub, uint64(i), fmt.Sprint(i))
	}
	if n := b.count("felix_postgres_listeners"); n != 0 {
		t.Errorf("%v listeners", n)
	}
}

// A thousand idle subscriptions cost next to nothing, also while the listener is away again and again.
func TestIdleCostsNothing(t *testing.T) {
	d := newDatabase(t)
	b := startBroker(t, polls(time.Second))
	b.create(d)
	b.awaitListening()
	n := 1000
	for range n {
		b.subscribe(client.Latest())
	}
	d.cutListeners(t)
	time.Sleep(2 * time.Second) // let the work caused by subscribing finish
	reads, before := b.count("felix_postgres_reads_total"), cpu(t)
	idle := measure()
	used, reads := cpu(t)-before, b.count("felix_postgres_reads_total")-reads
	t.Logf("%d idle subscriptions: %v of CPU in %v (the clients' included), %v reads of the database", n, used, idle, reads)
	if used > idle/10 {
		t.Errorf("%v of CPU in %v", used, idle)
	}
	if reads > 2*idle.Seconds() {
		t.Errorf("%v reads of the database in %v, with a poll interval of 1 s", reads, idle)
	}
}

// measure sleeps for at least four seconds and returns the elapsed time.
func measure() time.Duration {
	begin := time.Now()
	time.Sleep(4 * time.Second) //nolint:forbidigo // it is what is measured
	return time.Since(begin)
}

// cpu returns the CPU time of this process.
func cpu(t testing.TB) time.Duration {
	t.Helper()
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		t.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// When a stuck listener fills the notification queue, appends still commit without a notification and are found by
// polling.
func TestFullNotificationQueue(t *testing.T) {
	d := newDatabase(t)
	b := startBroker(t, polls(200*time.Millisecond))
	b.create(d)
	sub := b.subscribe(client.Earliest())
	c := d.connect()

	stuck := d.connect() // keeps later notifications in the queue
	exec(t, stuck, "LISTEN something")
	exec(t, stuck, "BEGIN")
	exec(t, c, "SELECT pg_notify('something', repeat('x', 7000) || i) FROM generate_series(1, 1000) i")
	var usage float64
	if err := c.QueryRow(bounded(t), "SELECT pg_notification_queue_usage()").Scan(&usage); err != nil || usage == 0 {
		t.Fatal(usage, err)
	}
	// The real queue is 8 GB, so lower the threshold at which it counts as full.
	exec(t, c, fmt.Sprintf("SET felix.notify_below = '%.12f'", usage/2))
	hints := b.count("felix_postgres_notifications_total")
	for i := range 5 {
		appendTo(t, c, fmt.Sprint(i))
	}
	expectRecords(t, sub, 0, "0", "1", "2", "3", "4")
	if n := b.count("felix_postgres_notifications_total"); n != hints {
		t.Errorf("%v hints", n-hints)
	}
	// Notifications resume once the queue is drained.
	exec(t, stuck, "COMMIT")
	exec(t, stuck, "UNLISTEN *")
	b.awaitListening()
	testkit.Eventually(t, "an empty queue", func() bool {
		return c.QueryRow(bounded(t), "SELECT pg_notification_queue_usage()").Scan(&usage) == nil && usage == 0
	})
	appendTo(t, c, "5")
	expectRecords(t, sub, 5, "5")
	testkit.Eventually(t, "a hint", func() bool { return b.count("felix_postgres_notifications_total") > hints })
}

// An invalid felix.notify_below does not make appends fail.
func TestInvalidNotifyThresholdIsIgnored(t *testing.T) {
	d := newDatabase(t)
	b := startBroker(t)
	b.create(d)
	b.awaitListening()
	sub := b.subscribe(client.Earliest())
	c := d.connect()
	exec(t, c, "SET felix.notify_below = 'often'")
	appendTo(t, c, "a")
	expectRecords(t, sub, 0, "a")
}
