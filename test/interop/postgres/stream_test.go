package postgres

import (
	"crypto/rand"
	"errors"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
)

// A stream that is dropped and recreated in the database continues after all its earlier offsets.
func TestDroppedInTheDatabase(t *testing.T) {
	d := newDatabase(t)
	b := startBroker(t, polls(200e6))
	b.create(d)
	sub := b.subscribe(client.Earliest())
	c := d.connect()
	appendTo(t, c, "a")
	appendTo(t, c, "b")
	expectRecords(t, sub, 0, "a", "b")
	exec(t, c, "SELECT felix.drop_stream('orders')")
	b.awaitProblem("no such stream")
	if _, err := c.Exec(bounded(t), "SELECT felix.append('orders', 'c')"); stateOf(err) != "UF002" {
		t.Errorf("appended: %v", err)
	}
	exec(t, c, "SELECT felix.create_stream('orders')")
	b.awaitProblem("")
	if at := appendTo(t, c, "d"); at != 3 {
		t.Errorf("offset %d", at)
	}
	if e, err := sub.Next(bounded(t)); err == nil && (e.Offset != 3 || string(e.Payload) != "d") {
		t.Errorf("%+v", e)
	}
	expectRecords(t, b.subscribe(client.Earliest()), 3, "d")
	_, err := b.client.Subscribe(bounded(t), ordersStream, client.SubscribeConfig{Start: client.At(1)})
	if _, is := errors.AsType[*client.CursorError](err); !is {
		t.Errorf("got %v", err)
	}
}

// A Felix stream that is recreated over the same database stream starts after the deleted one and includes the records
// appended in between.
func TestDeletedAndRecreated(t *testing.T) {
	d := newDatabase(t)
	b := startBroker(t)
	first := b.create(d)
	b.awaitListening()
	c := d.connect()
	appendTo(t, c, "a")
	expectRecords(t, b.subscribe(client.Earliest()), 0, "a")
	if err := b.Admin().DeleteStream(bounded(t), nameOf(orders)); err != nil {
		t.Fatal(err)
	}
	between := appendTo(t, c, "between")
	again := b.create(d)
	if again.Incarnation == first.Incarnation {
		t.Error("the same incarnation")
	}
	b.awaitListening()
	sub := b.subscribe(client.Earliest())
	expectRecords(t, sub, between, "between")
	_, err := b.client.Subscribe(bounded(t), ordersStream, client.SubscribeConfig{Start: client.At(0)})
	if _, is := errors.AsType[*client.CursorError](err); !is {
		t.Errorf("an offset of the first: %v", err)
	}
}

// If a stream of another durability had the name, the database continues after its offsets.
func TestNameThatWasUsedBefore(t *testing.T) {
	d := newDatabase(t)
	b := startBroker(t)
	spec := admin.StreamSpec{Name: nameOf(orders), Durability: "Durable"}
	if _, _, err := b.Admin().CreateStream(bounded(t), spec, rand.Text()); err != nil {
		t.Fatal(err)
	}
	for range 10 {
		if _, err := b.publish("x"); err != nil {
			t.Fatal(err)
		}
	}
	if err := b.Admin().DeleteStream(bounded(t), nameOf(orders)); err != nil {
		t.Fatal(err)
	}
	b.create(d)
	b.awaitListening()
	at := appendTo(t, d.connect(), "a")
	if at < 11 {
		t.Errorf("offset %d was used under this name", at)
	}
	expectRecords(t, b.subscribe(client.Earliest()), at, "a")
}

// Subscriptions survive changes of settings, and the stream continues after a restart.
func TestChangesAndRestarts(t *testing.T) {
	d := newDatabase(t)
	b := startBroker(t)
	b.create(d)
	b.awaitListening()
	sub := b.subscribe(client.Earliest())
	c := d.connect()
	appendTo(t, c, "a")
	expectRecords(t, sub, 0, "a")
	tail := int64(1 << 20)
	if _, err := b.Admin().UpdateStream(bounded(t), nameOf(orders), admin.StreamChange{TailBytes: &tail}); err != nil {
		t.Fatal(err)
	}
	appendTo(t, c, "b")
	expectRecords(t, sub, 1, "b")
	b.restart()
	b.awaitListening()
	appendTo(t, c, "c")
	expectRecords(t, b.subscribe(client.At(1)), 1, "b", "c")
	shards := uint32(2)
	if _, err := b.Admin().UpdateStream(bounded(t), nameOf(orders), admin.StreamChange{Shards: &shards}); err == nil {
		t.Error("two shards")
	}
}
