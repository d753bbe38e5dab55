package postgres

import (
	"testing"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func TestSubscribeAndReadByKey(t *testing.T) {
	d := newDatabase(t)
	b := startBroker(t)
	b.create(d)
	c, stream := d.connect(), client.Stream{Namespace: "default", Name: "orders"}
	appendRound := func(round string) {
		for _, key := range []string{"ann", "bob"} {
			exec(t, c, "SELECT felix.append('orders', '"+key+round+"', '"+key+"')")
		}
	}
	appendRound("1")
	appendRound("2")
	b.restart() // the history is then only in the database
	sub, err := b.client.Subscribe(bounded(t), stream, client.SubscribeConfig{Keys: client.Keys("ann"), Start: client.Last(1)})
	testkit.Must(t, err)
	appendRound("3")
	for _, want := range []string{"ann2", "ann3"} {
		if e, err := sub.Next(bounded(t)); err != nil || string(e.Payload) != want || e.Gap != 0 {
			t.Fatalf("got %+v, %v; want %s", e, err, want)
		}
	}
	events, _, err := b.client.Read(bounded(t), stream, client.ReadConfig{Keys: client.KeyPrefixes("b"), End: 4})
	if err != nil || len(events) != 2 || string(events[1].Payload) != "bob2" {
		t.Errorf("got %+v, %v", events, err)
	}
}
