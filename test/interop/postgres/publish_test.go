package postgres

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// Publishes over QUIC and SQL appends share one log.
func TestPublishOverQUIC(t *testing.T) {
	d := newDatabase(t)
	b := startBroker(t)
	b.create(d)
	b.awaitListening()
	sub := b.subscribe(client.Earliest())
	c := d.connect()
	if at, err := b.publish("a"); err != nil || at != 0 {
		t.Fatal(at, err)
	}
	if at := appendTo(t, c, "b"); at != 1 {
		t.Fatal(at)
	}
	if at, err := b.publish("c"); err != nil || at != 2 {
		t.Fatal(at, err)
	}
	expectRecords(t, sub, 0, "a", "b", "c")
}

// Batches of many publishers are committed together. Each publisher's records stay in order, at their acknowledged
// offsets.
func TestManyPublishers(t *testing.T) {
	d := newDatabase(t)
	b := startBroker(t)
	b.create(d)
	b.awaitListening()
	const publishers, each = 8, 100
	told := make([]map[uint64]string, publishers)
	var wg sync.WaitGroup
	for n := range publishers {
		wg.Go(func() {
			told[n] = map[uint64]string{}
			p, err := b.client.NewPublisher(ordersStream, client.PublisherConfig{Idempotent: n%2 == 0})
			if err != nil {
				t.Error(err)
				return
			}
			all := make([]*client.Pending, each)
			for i := range all {
				if all[i], err = p.Publish(bounded(t), client.Message{Payload: fmt.Appendf(nil, "%d.%03d", n, i)}); err != nil {
					t.Error(err)
					return
				}
			}
			for i, pending := range all {
				r, err := pending.Wait(bounded(t))
				if err != nil {
					t.Error(err)
				}
				told[n][r.Offset] = fmt.Sprintf("%d.%03d", n, i)
			}
			if err := p.Close(bounded(t)); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	sub := b.subscribe(client.Earliest())
	last := map[byte]string{}
	for offset := range uint64(publishers * each) {
		e, err := sub.Next(bounded(t))
		if err != nil || e.Offset != offset {
			t.Fatal(e.Offset, offset, err)
		}
		who := e.Payload[0]
		if got := told[who-'0'][offset]; got != string(e.Payload) || last[who] >= got {
			t.Fatalf("offset %d has %q, its publisher was told of %q, after %q", offset, e.Payload, got, last[who])
		}
		last[who] = string(e.Payload)
	}
}

type published struct {
	Offset   int64
	Outcome  string
	Expected int64
}

// Checks the outcomes that felix.publish returns for idempotent batches.
func TestIdempotentBatches(t *testing.T) {
	d := newDatabase(t)
	c := d.connect()
	exec(t, c, "SELECT felix.create_stream('orders')")
	publish := func(producer, sequence, digest int64, payload string) (p published) {
		t.Helper()
		err := c.QueryRow(bounded(t), `SELECT log_offset, outcome, coalesce(expected, 0) FROM felix.publish('orders', '{t}',
			ARRAY[$1::bigint], ARRAY[$2::bigint], ARRAY[$3::bigint], '{1}', ARRAY[$4::bytea])`, producer, sequence, digest, []byte(payload)).Scan(&p.Offset, &p.Outcome, &p.Expected)
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	want := func(got, want published) {
		t.Helper()
		if diff := cmp.Diff(want, got); diff != "" {
			t.Error(diff)
		}
	}
	want(publish(-7, 3, 0, "x"), published{0, "unknown", 0})
	want(publish(-7, 0, 10, "a"), published{0, "appended", 0})
	want(publish(-7, 0, 10, "a"), published{0, "repeated", 0})
	want(publish(-7, 0, 11, "b"), published{0, "reused", 0})
	want(publish(-7, 2, 12, "c"), published{1, "gap", 1})
	for i := range int64(70) {
		want(publish(-7, 1+i, 100+i, "d"), published{1 + i, "appended", 0})
	}
	// Of the 71 batches written, the last 64 are remembered.
	want(publish(-7, 70, 169, "d"), published{70, "repeated", 0})
	want(publish(-7, 7, 106, "d"), published{7, "repeated", 0})
	want(publish(-7, 6, 105, "d"), published{71, "expired", 0})
	// One transaction has a batch, its duplicate, another producer's batch, a batch after a gap, and the next batch.
	rows, err := c.Query(bounded(t), `SELECT log_offset, outcome, coalesce(expected, 0) FROM felix.publish('orders', '{t,t,f,t,t}',
		'{1,1,0,1,1}', '{0,0,0,5,1}', '{1,1,0,9,2}', '{2,2,1,1,1}', '{a,b,a,b,c,x,d}')`)
	if err != nil {
		t.Fatal(err)
	}
	var got []published
	for rows.Next() {
		var p published
		if err := rows.Scan(&p.Offset, &p.Outcome, &p.Expected); err != nil {
			t.Fatal(err)
		}
		got = append(got, p)
	}
	if diff := cmp.Diff([]published{{71, "appended", 0}, {71, "repeated", 0}, {73, "appended", 0}, {74, "gap", 1}, {74, "appended", 0}}, got); diff != "" {
		t.Error(diff)
	}
	var text string
	if err := c.QueryRow(bounded(t), "SELECT string_agg(convert_from(payload, 'UTF8'), '' ORDER BY log_offset) FROM felix.records WHERE log_offset >= 71").Scan(&text); err != nil || text != "abcd" {
		t.Error(text, err)
	}
}

// While a transaction locks the stream, publishes are rejected in bounded time without being written, and history reads
// continue.
func TestTransactionLocksStream(t *testing.T) {
	d := newDatabase(t)
	b := startBroker(t, func(c *broker.Config) { c.Postgres.StatementTimeout = broker.Duration(300 * time.Millisecond) })
	b.create(d)
	b.awaitListening()
	c := d.connect()
	appendTo(t, c, "a")
	tx := begin(t, c)
	appendTo(t, tx, "b")
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	p, err := b.client.NewPublisher(ordersStream, client.PublisherConfig{})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = p.Close(bounded(t)) }()
	pending, err := p.Publish(ctx, client.Message{Payload: []byte("never")})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := pending.Wait(ctx); err == nil || ctx.Err() != nil {
		t.Errorf("published: %v", err)
	}
	expectRecords(t, b.subscribe(client.Earliest()), 0, "a")
	commit(t, tx)
	if at := b.publishWithRetry("c"); at != 2 {
		t.Errorf("offset %d", at)
	}
	expectRecords(t, b.subscribe(client.Earliest()), 0, "a", "b", "c")
}

// A transaction pooler allows neither prepared statements nor LISTEN, so the broker relies on polling.
func TestWithoutPreparedStatements(t *testing.T) {
	d := newDatabase(t)
	for _, mode := range []string{"exec", "simple_protocol"} {
		d.write(d.dsn() + "&default_query_exec_mode=" + mode)
		b := startBroker(t, polls(50*time.Millisecond), withoutListen)
		b.create(d)
		first := b.shard(orders).NextOffset
		sub := b.subscribe(client.At(first))
		payloads := []string{"a", "\x00\\x'", "c", "d"}
		p, err := b.client.NewPublisher(ordersStream, client.PublisherConfig{Idempotent: true})
		if err != nil {
			t.Fatal(err)
		}
		for i, payload := range payloads {
			pending, err := p.Publish(bounded(t), client.Message{Payload: []byte(payload)})
			if err != nil {
				t.Fatal(err)
			}
			if r, err := pending.Wait(bounded(t)); err != nil || r.Offset != first+uint64(i) {
				t.Fatal(mode, i, r.Offset, err)
			}
		}
		if err := p.Close(bounded(t)); err != nil {
			t.Error(err)
		}
		expectRecords(t, sub, first, payloads...)
		b.retain(admin.Retention{MaxBytes: 3, MaxAge: admin.Duration(time.Hour)}) // after the records were read
		testkit.Eventually(t, "retention", func() bool { return b.shard(orders).OldestOffset > first })
		b.restart()
		expectRecords(t, b.subscribe(client.At(first+3)), first+3, "d")
		if err := b.Admin().DeleteStream(bounded(t), nameOf(orders)); err != nil {
			t.Error(err)
		}
		b.stop()
	}
}
