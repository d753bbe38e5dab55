package postgres

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// If retention removes records that the tailer and a subscriber have not read, they learn the new oldest offset.
func TestRetentionOvertakesTheTailer(t *testing.T) {
	d := newDatabase(t)
	b := startBroker(t, withoutListen) // and it never polls
	b.create(d)
	sub := b.subscribe(client.Earliest())
	tx := begin(t, d.connect()) // one transaction, so that the tailer cannot read in between
	exec(t, tx, "SELECT felix.append('orders', i::text::bytea) FROM generate_series(0, 299) i")
	exec(t, tx, "SELECT felix.trim_stream('orders', 100, NULL, 1000)") // leaves about thirty records
	commit(t, tx)
	if _, err := b.publish("newest"); err != nil { // wakes the tailer
		t.Fatal(err)
	}
	var oldest uint64
	testkit.Eventually(t, "what is the oldest", func() bool { oldest = b.shard(orders).OldestOffset; return oldest > 200 })
	_, err := sub.Next(bounded(t))
	cursor, is := errors.AsType[*client.CursorError](err)
	if !is || cursor.Reason != "too_old" || cursor.Available != oldest {
		t.Errorf("got %v, the oldest is %d", err, oldest)
	}
	again := b.subscribe(client.Earliest())
	for at := oldest; at < 300; at++ {
		expectRecords(t, again, at, fmt.Sprint(at))
	}
	expectRecords(t, again, 300, "newest")
}

// If a stream is dropped in the database, a history subscriber gets an error instead of skipping the lost records. The
// error comes on subscribing if the tailer has noticed, and otherwise with the first page.
func TestStreamDroppedDuringHistoryRead(t *testing.T) {
	d := newDatabase(t)
	c := d.connect()
	exec(t, c, "SELECT felix.create_stream('orders')")
	exec(t, c, "SELECT felix.append('orders', 'a') FROM generate_series(1, 100)")
	b := startBroker(t, withoutListen) // and it never polls
	b.create(d)
	b.awaitFirstPoll()
	exec(t, c, "SELECT felix.drop_stream('orders')")
	var e client.Event
	sub, err := b.client.Subscribe(bounded(t), ordersStream, client.SubscribeConfig{Start: client.At(10)})
	if err == nil {
		defer func() { _ = sub.Close() }()
		e, err = sub.Next(bounded(t))
	}
	if cursor, is := errors.AsType[*client.CursorError](err); !is || cursor.Reason != "too_old" || cursor.Available != 100 {
		t.Errorf("got %+v %v", e, err)
	}
}

// Two brokers that apply retention concurrently remove only the records beyond the limit.
func TestConcurrentRetention(t *testing.T) {
	d := newDatabase(t)
	c := d.connect()
	exec(t, c, "SELECT felix.create_stream('orders')")
	payload := strings.Repeat("x", 100)
	trimmers := []*pgx.Conn{d.connect(), d.connect(), d.connect(), d.connect()}
	for round := range 20 {
		exec(t, c, "SELECT felix.append('orders', $1) FROM generate_series(1, 300)", []byte(payload))
		done := make(chan error, len(trimmers))
		for _, trimmer := range trimmers {
			go func() {
				for range 10 {
					if _, err := trimmer.Exec(bounded(t), "SELECT felix.trim_stream('orders', 10000, NULL, 40)"); err != nil {
						done <- err
						return
					}
				}
				done <- nil
			}()
		}
		for range trimmers {
			if err := <-done; err != nil {
				t.Fatal(err)
			}
		}
		var n, kept int
		if err := c.QueryRow(bounded(t), "SELECT count(*), (SELECT e.total - t.bytes FROM felix.retained t, felix.ends(t.stream) e) FROM felix.records").Scan(&n, &kept); err != nil || n < 100 || kept != 100*n {
			t.Fatal(round, n, kept, err)
		}
	}
}

// Only one session applies retention at a time, and a role without write access to the schema cannot block it.
func TestRetentionIsExclusive(t *testing.T) {
	d := newDatabase(t)
	c := d.connect()
	exec(t, c, "SELECT felix.create_stream('orders')")
	exec(t, c, "SELECT felix.append('orders', 'x') FROM generate_series(1, 20)")
	trim := func(c rower) (n int) {
		if err := c.QueryRow(bounded(t), "SELECT felix.trim_stream('orders', 0, NULL, 5)").Scan(&n); err != nil {
			t.Fatal(err)
		}
		return n
	}
	tx := begin(t, c)
	if n := trim(tx); n != 5 {
		t.Errorf("removed %d", n)
	}
	if n := trim(d.connect()); n != 0 {
		t.Errorf("removed %d while another one did", n)
	}
	if at := appendTo(t, d.connect(), "x"); at != 20 { // appends do not wait for retention
		t.Errorf("offset %d", at)
	}
	commit(t, tx)
	if n := trim(c); n != 5 {
		t.Errorf("removed %d", n)
	}
}

// After the database's clock jumps, a record with a future time does not block retention, offsets stay in order, and
// later records are delivered normally.
func TestClockJumps(t *testing.T) {
	d := newDatabase(t)
	b := startBroker(t, polls(100e6))
	b.create(d)
	sub := b.subscribe(client.Earliest())
	c := d.connect()
	for i, at := range []string{"10 years", "-3 hours", "-2 hours", "5 minutes", "-5 minutes"} {
		tx := begin(t, c)
		offset := appendTo(t, tx, at)
		exec(t, tx, "UPDATE felix.records SET at = now() + $1::interval WHERE log_offset = $2", at, offset)
		commit(t, tx)
		expectRecords(t, sub, uint64(i), at)
	}
	b.retain(admin.Retention{MaxAge: admin.Duration(time.Hour)}) // after the records were read
	testkit.Eventually(t, "the first three to go", func() bool { return b.shard(orders).OldestOffset == 3 })
	expectRecords(t, b.subscribe(client.Earliest()), 3, "5 minutes", "-5 minutes")
}

// Producer state is limited to the newest producers, even for a stream without retention.
func TestProducerStateIsLimited(t *testing.T) {
	d := newDatabase(t)
	c := d.connect()
	exec(t, c, "SELECT felix.create_stream('orders')")
	const many, kept = 5000, 4096
	exec(t, c, "SELECT felix.publish('orders', '{t}', ARRAY[i], '{0}', '{1}', '{1}', '{a}') FROM generate_series(1::bigint, $1) i", many)
	exec(t, c, "SELECT felix.trim_stream('orders', NULL, NULL, 1000)")
	var n, first int
	if err := c.QueryRow(bounded(t), "SELECT count(*), min(producer) FROM felix.producers").Scan(&n, &first); err != nil || n != kept || first != many-kept+1 {
		t.Error(n, first, err)
	}
}

// Retention is retried after the role is granted the permission or a replica is promoted.
func TestRetentionIsRetried(t *testing.T) {
	d := newDatabase(t)
	c := d.connect()
	exec(t, c, "SELECT felix.create_stream('orders')")
	exec(t, c, "SELECT felix.append('orders', 'x') FROM generate_series(1, 20)")
	role := d.role(c, "reader", "felix_read")
	d.write(d.dsnOf(role, "x"))
	b := startBroker(t, polls(10*time.Millisecond))
	b.create(d, func(s *admin.StreamSpec) { s.Retention.MaxBytes = 5 })
	time.Sleep(500 * time.Millisecond) // wait for the first attempt
	if at := b.shard(orders).OldestOffset; at != 0 {
		t.Fatalf("the oldest is %d", at)
	}
	exec(t, c, "GRANT felix_owner TO "+role)
	testkit.Eventually(t, "retention", func() bool { return b.shard(orders).OldestOffset == 15 })
}
