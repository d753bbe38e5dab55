package postgres

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// through routes the broker's database connections through a proxy.
func (d *database) through(t *testing.T) *proxy {
	t.Helper()
	p := startProxy(t, d.host())
	d.write(d.dsnAt(p) + "&default_query_exec_mode=exec") // statements are sent as text each time
	return p
}

// A publish commits, but its response is lost with the connection. An idempotent publisher retries and the record is
// stored once. Any other publisher gets an unknown outcome.
func TestLostCommitResponse(t *testing.T) {
	for _, idempotent := range []bool{true, false} {
		t.Run(fmt.Sprint("idempotent ", idempotent), func(t *testing.T) {
			d := newDatabase(t)
			p := d.through(t)
			b := startBroker(t, withoutListen) // and it never polls
			b.create(d)
			publisher, err := b.client.NewPublisher(ordersStream, client.PublisherConfig{Idempotent: idempotent})
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = publisher.Close(bounded(t)) }()
			publish := func(payload string) *client.Pending {
				pending, err := publisher.Publish(bounded(t), client.Message{Payload: []byte(payload)})
				if err != nil {
					t.Fatal(err)
				}
				return pending
			}
			if _, err := publish("a").Wait(bounded(t)); err != nil {
				t.Fatal(err)
			}
			p.dropResponsesTo("felix.publish(") // only this statement, because the broker may need a new connection to send it
			pending := publish("b")
			c := d.connect()
			testkit.Eventually(t, "a commit", func() bool {
				var n int
				return c.QueryRow(bounded(t), "SELECT count(*) FROM felix.records").Scan(&n) == nil && n == 2
			})
			p.dropResponsesTo("")
			p.cut()
			r, err := pending.Wait(bounded(t))
			if idempotent && (err != nil || r.Offset != 1) || !idempotent && !errors.Is(err, client.ErrOutcomeUnknown) {
				t.Errorf("offset %d, %v", r.Offset, err)
			}
			testkit.Eventually(t, "a publish", func() bool { // rejected without a write until the broker has reconnected
				r, err = publish("c").Wait(bounded(t))
				return err == nil
			})
			if r.Offset != 2 {
				t.Errorf("offset %d", r.Offset)
			}
			expectRecords(t, b.subscribe(client.Earliest()), 0, "a", "b", "c")
		})
	}
}

// While the database accepts statements but does not respond, publishes fail in bounded time and other streams
// continue. The stream resumes when the database does.
func TestDatabaseHangs(t *testing.T) {
	d, well := newDatabase(t), newDatabase(t)
	p := d.through(t)
	b := startBroker(t, polls(200*time.Millisecond), func(c *broker.Config) { c.Postgres.StatementTimeout = broker.Duration(500 * time.Millisecond) })
	b.create(d)
	b.createMany(well, 1)
	sub := b.subscribe(client.Earliest())
	appendTo(t, d.connect(), "a")
	expectRecords(t, sub, 0, "a")
	p.withhold(true)
	appendTo(t, d.connect(), "b")
	b.awaitProblem("database")
	other := client.Stream{Namespace: "default", Name: "s0"}
	testkit.Eventually(t, "a publish to another database", func() bool {
		_, err := b.client.Publish(bounded(t), other, client.Message{Payload: []byte("x")})
		return err == nil
	})
	publisher, err := b.client.NewPublisher(ordersStream, client.PublisherConfig{})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = publisher.Close(bounded(t)) }()
	pending, err := publisher.Publish(bounded(t), client.Message{Payload: []byte("never")})
	if err == nil {
		_, err = pending.Wait(bounded(t))
	}
	if err == nil {
		t.Error("published")
	}
	p.withhold(false)
	p.cut()
	expectRecords(t, sub, 1, "b")
	b.awaitProblem("")
}

// If the broker's statement is canceled, nothing is written and the publisher gets a definite error.
func TestPublishIsCancelled(t *testing.T) {
	d := newDatabase(t)
	b := startBroker(t)
	b.create(d)
	b.awaitListening()
	c := d.connect()
	exec(t, c, `CREATE FUNCTION public.slow() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM pg_sleep(30); RETURN NEW; END $$`)
	exec(t, c, "CREATE TRIGGER slow BEFORE INSERT ON felix.records FOR EACH ROW EXECUTE FUNCTION public.slow()")
	publisher, err := b.client.NewPublisher(ordersStream, client.PublisherConfig{Idempotent: true})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = publisher.Close(bounded(t)) }()
	pending, err := publisher.Publish(bounded(t), client.Message{Payload: []byte("a")})
	if err != nil {
		t.Fatal(err)
	}
	testkit.Eventually(t, "a publish that is cancelled", func() bool {
		var n int
		err := c.QueryRow(bounded(t), "SELECT count(pg_cancel_backend(pid)) FROM pg_stat_activity WHERE datname = $1 AND wait_event = 'PgSleep'", d.name).Scan(&n)
		return err == nil && n == 1
	})
	exec(t, c, "DROP TRIGGER slow ON felix.records")
	if r, err := pending.Wait(bounded(t)); err != nil || r.Offset != 0 {
		t.Errorf("sent again: %d %v", r.Offset, err)
	}
	expectRecords(t, b.subscribe(client.Earliest()), 0, "a")
}
