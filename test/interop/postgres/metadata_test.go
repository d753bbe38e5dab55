package postgres

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/pglog"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func describeEvent(e client.Event) string {
	m := e.Metadata
	return fmt.Sprintf("%s %t %q %s %t", e.Payload, m.Keyed, m.Key, m.Headers, m.Publisher != "")
}

// A running broker stores and delivers metadata as soon as its database is migrated.
func TestRecordMetadata(t *testing.T) {
	d := newDatabaseOf(t, shared, false)
	c := d.connect()
	released, err := os.ReadFile("../../../broker/pglog/migrations/0001_streams.sql")
	testkit.Must(t, err)
	exec(t, c, string(released)+"INSERT INTO felix.schema_versions VALUES (1, 1)")
	b := startBroker(t, func(c *broker.Config) { c.RecordPublishers = true })
	b.create(d)
	orders := client.Stream{Namespace: "default", Name: "orders"}
	live, err := b.client.Subscribe(bounded(t), orders, client.SubscribeConfig{Metadata: true})
	testkit.Must(t, err)
	withHeader := client.Message{Payload: []byte("h"), Keyed: true, Headers: []client.Header{{Name: "n", Value: []byte("v")}}}
	_, err = b.client.Publish(bounded(t), orders, withHeader)
	if e, ok := errors.AsType[*client.Error](err); !ok || e.Code != wire.CodeFeatureNotEnabled {
		t.Fatalf("headers before the migration: %v", err)
	}
	_, err = b.client.Publish(bounded(t), orders, client.Message{Payload: []byte("old"), Key: []byte("k")})
	testkit.Must(t, err)
	_, err = pglog.Migrate(bounded(t), d.dsn())
	testkit.Must(t, err)

	tx := begin(t, c)
	exec(t, tx, "SELECT felix.append('orders', 'a', 'k')")
	exec(t, tx, "UPDATE felix.records SET at = at + interval '1 hour' WHERE log_offset = 1") // the clock steps back
	exec(t, tx, "SET LOCAL ROLE felix_append")
	exec(t, tx, `SELECT felix.append('orders', '1'::jsonb, key => NULL, headers => jsonb_build_object('n', 7, 'é', repeat('x', 200)))`)
	exec(t, tx, `SELECT felix.append('orders', 'b', '\xff'::bytea, '{}')`)
	commit(t, tx)
	_, err = b.client.Publish(bounded(t), orders, withHeader)
	testkit.Must(t, err)
	for arguments, state := range map[string]string{
		"NULL, '[]'": "22023", `NULL, '{"":"v"}'`: "22023", `NULL, '{"n":null}'`: "22023",
		"repeat('k', 65536)": pglog.StateTooLarge, "NULL, jsonb_build_object('n', repeat('x', 65536))": pglog.StateTooLarge,
	} {
		if _, err := c.Exec(bounded(t), "SELECT felix.append('orders', 'x', "+arguments+")"); stateOf(err) != state {
			t.Errorf("%s: %v", arguments, err)
		}
	}
	appendTo(t, c, "c")

	want := []string{
		`old false "" [] false`, `a true "k" [] false`, `1 false "" [{n 7} {é ` + strings.Repeat("x", 200) + `}] false`,
		`b true "\xff" [] false`, `h true "" [{n v}] true`, `c false "" [] false`,
	}
	var last time.Time
	for _, w := range want {
		e, err := live.Next(bounded(t))
		testkit.Must(t, err)
		if describeEvent(e) != w || e.Metadata.Time.Before(last) {
			t.Fatalf("got %s at %v, want %s at or after %v", describeEvent(e), e.Metadata.Time, w, last)
		}
		last = e.Metadata.Time
	}
	b.restart()
	replay, err := b.client.SubscribeSince(bounded(t), orders, last, client.SubscribeConfig{Metadata: true})
	testkit.Must(t, err)
	for _, w := range want[1:] {
		e, err := replay.Next(bounded(t))
		testkit.Must(t, err)
		if describeEvent(e) != w || !e.Metadata.Time.Equal(last) {
			t.Fatalf("replayed %s at %v, want %s at %v", describeEvent(e), e.Metadata.Time, w, last)
		}
	}
}
