package postgres

import (
	"errors"
	"fmt"
	"sync"
	"testing"

	"felix.dev/felix/client"
)

// Of two concurrent appends, the second waits for the first, so that a subscriber never passes an uncommitted record.
func TestCommitsAreDeliveredInOrder(t *testing.T) {
	d := newDatabase(t)
	b := startBroker(t)
	b.create(d)
	b.awaitListening()
	sub := b.subscribe(client.Earliest())

	first, second := d.connect(), d.connect()
	tx := begin(t, first)
	if at := appendTo(t, tx, "a"); at != 0 {
		t.Fatalf("offset %d", at)
	}
	done := make(chan uint64, 1)
	go func() { done <- appendTo(t, second, "b") }()
	expectNoRecords(t, sub) // the second transaction's record is not visible either
	select {
	case at := <-done:
		t.Fatalf("the second got %d while the first is open", at)
	default:
	}
	commit(t, tx)
	if at := <-done; at != 1 {
		t.Fatalf("the second has offset %d", at)
	}
	expectRecords(t, sub, 0, "a", "b")
}

// Rolling back a transaction or savepoint, or killing the backend, leaves no gap in the offsets.
func TestRolledBackAppendLeavesNoGap(t *testing.T) {
	d := newDatabase(t)
	b := startBroker(t)
	b.create(d)
	b.awaitListening()
	sub := b.subscribe(client.Earliest())
	c := d.connect()

	tx := begin(t, c)
	appendTo(t, tx, "never")
	if err := tx.Rollback(bounded(t)); err != nil {
		t.Fatal(err)
	}
	tx = begin(t, c)
	if at := appendTo(t, tx, "a"); at != 0 {
		t.Fatalf("offset %d", at)
	}
	exec(t, tx, "SAVEPOINT s")
	appendTo(t, tx, "never either")
	exec(t, tx, "ROLLBACK TO s")
	appendTo(t, tx, "b")
	commit(t, tx)

	// The backend is killed between append and commit.
	doomed := d.connect()
	tx = begin(t, doomed)
	appendTo(t, tx, "lost with its backend")
	exec(t, c, "SELECT pg_terminate_backend($1)", doomed.PgConn().PID())
	if err := tx.Commit(bounded(t)); err == nil {
		t.Fatal("committed")
	}
	if at := appendTo(t, c, "c"); at != 2 {
		t.Fatalf("offset %d", at)
	}
	expectRecords(t, sub, 0, "a", "b", "c")
}

// A batch has consecutive offsets and becomes visible atomically.
func TestBatch(t *testing.T) {
	d := newDatabase(t)
	b := startBroker(t)
	b.create(d)
	b.awaitListening()
	sub := b.subscribe(client.Earliest())
	c := d.connect()
	var at int64
	if err := c.QueryRow(bounded(t), "SELECT felix.append_batch('orders', ARRAY['a','b','']::bytea[])").Scan(&at); err != nil || at != 0 {
		t.Fatal(at, err)
	}
	appendTo(t, c, "d")
	expectRecords(t, sub, 0, "a", "b", "", "d")
	for sql, want := range map[string]string{
		"SELECT felix.append_batch('orders', '{}')":                      "22023",
		"SELECT felix.append_batch('orders', ARRAY['a', NULL]::bytea[])": "22004",
		"SELECT felix.append('orders', NULL)":                            "22004",
		"SELECT felix.append('nothing', 'a')":                            "UF002",
		"SELECT felix.append_batch('nothing', ARRAY['a']::bytea[])":      "UF002",
	} {
		if _, err := c.Exec(bounded(t), sql); stateOf(err) != want {
			t.Errorf("%s: %v, want %s", sql, err, want)
		}
	}
}

// A prepared transaction cannot notify, so it disables notifications first and its record is found by polling.
func TestPreparedTransaction(t *testing.T) {
	d := newDatabase(t)
	b := startBroker(t, polls(200e6))
	b.create(d)
	sub := b.subscribe(client.Earliest())
	c := d.connect()
	tx := begin(t, c)
	exec(t, tx, "SET LOCAL felix.notify = off")
	appendTo(t, tx, "a")
	exec(t, tx, "PREPARE TRANSACTION '"+d.name+"'")
	expectNoRecords(t, sub)
	exec(t, c, "COMMIT PREPARED '"+d.name+"'")
	expectRecords(t, sub, 0, "a")
}

// Concurrent appends to several streams, by several methods, leave no gaps in any stream.
func TestManyWritersAtOnce(t *testing.T) {
	d := newDatabase(t)
	b := startBroker(t)
	b.createMany(d, 2)
	b.awaitListening()
	const writers, each = 8, 40
	var wg sync.WaitGroup
	for w := range writers {
		c := d.connect()
		stream := fmt.Sprint("s", w%2)
		wg.Go(func() {
			for i := range each {
				tx, err := c.Begin(bounded(t))
				if err != nil {
					t.Error(err)
					return
				}
				for range 2 {
					_, err = tx.Exec(bounded(t), "SELECT felix.append($1, 'x'), felix.append_batch($1, ARRAY['y', 'z']::bytea[])", stream)
				}
				if _, serr := tx.Exec(bounded(t), "SAVEPOINT s; SELECT felix.append('"+stream+"', 'never'); ROLLBACK TO s"); serr != nil {
					t.Error(serr)
				}
				if i%4 == w%4 {
					err = errors.Join(err, tx.Rollback(bounded(t)))
				} else {
					err = errors.Join(err, tx.Commit(bounded(t)))
				}
				if err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	const want = writers / 2 * each * 3 / 4 * 6
	for i := range 2 {
		sub, err := b.client.Subscribe(bounded(t), client.Stream{Namespace: "default", Name: fmt.Sprint("s", i)}, client.SubscribeConfig{Start: client.Earliest()})
		if err != nil {
			t.Fatal(err)
		}
		for offset := range uint64(want) {
			if e, err := sub.Next(bounded(t)); err != nil || e.Offset != offset || e.Skipped != 0 || string(e.Payload) != string("xyzxyz"[offset%6]) {
				t.Fatal(offset, e, err)
			}
		}
		_ = sub.Close()
		var next, total int
		if err := d.connect().QueryRow(bounded(t), "SELECT e.next_offset, e.total FROM felix.streams s, felix.ends(s.id) e WHERE s.name = $1", fmt.Sprint("s", i)).Scan(&next, &total); err != nil || next != want || total != want {
			t.Error(next, total, want, err)
		}
	}
}
