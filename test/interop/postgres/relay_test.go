package postgres

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// startRelay starts a relay for the given brokers, with a client that knows only the relay.
func startRelay(t *testing.T, upstream []*member) *member {
	t.Helper()
	in, token := upstream[0].access, filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(token, []byte(in.token), 0o600); err != nil {
		t.Fatal(err)
	}
	addr := testkit.FreeAddr(t)
	r := &broker.Relay{Upstream: broker.Upstream{CAFile: in.served.CA, TokenFile: token}, Backfill: 8}
	for _, m := range upstream {
		r.Upstream.Addrs = append(r.Upstream.Addrs, m.addr)
	}
	b, err := broker.Start(bounded(t), broker.Config{
		NodeID: "relay", Listen: addr, Advertise: addr, Admin: broker.Admin{Disabled: true}, Relay: r,
		Auth: broker.Auth{Keys: map[string]string{tenant: in.keys}}, TLS: broker.TLS{CertFile: in.served.Cert, KeyFile: in.served.Key},
		Streams: broker.StreamDefaults{TailBytes: 64 << 10},
	})
	if err != nil {
		t.Fatal(err)
	}
	m := &member{Broker: b, addr: addr, client: dial(t, addr, in.token, in.served.CA), access: in}
	t.Cleanup(func() {
		_ = m.client.Close()
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		if err := b.Shutdown(ctx); err != nil {
			t.Errorf("shutdown of the relay: %v", err)
		}
	})
	return m
}

// A relay's subscribers receive history beyond both rings, publishes through the relay and SQL appends once and in
// order, while the database restarts and brokers stop.
func TestRelayServesPostgresStream(t *testing.T) {
	s := ownServer(t)
	d := newDatabaseOf(t, s, true)
	members := startCluster(t)
	spec := admin.StreamSpec{
		Name: nameOf(orders), Durability: "Postgres", Database: admin.Database{DSNFile: d.file}, TailBytes: 64 << 10,
	}
	if _, _, err := members[0].Admin().CreateStream(bounded(t), spec, rand.Text()); err != nil {
		t.Fatal(err)
	}
	relay := startRelay(t, members)

	const before = 1000
	next := uint64(0)
	text := func(offset uint64) string { return fmt.Sprintf("%0200d", offset) }
	c := d.connect()
	exec(t, c, "SELECT felix.append_batch('orders', (SELECT array_agg(convert_to(lpad(i::text, 200, '0'), 'UTF8') ORDER BY i) FROM generate_series(0, 999) i))")
	next += before
	for _, m := range members {
		testkit.Eventually(t, "the history at every broker", func() bool {
			st, err := m.Admin().Stream(bounded(t), nameOf(orders))
			return err == nil && st.Shards[0].NextOffset == next
		})
	}
	readers := []*client.Subscription{
		subscribe(t, relay.client, client.Earliest()), subscribe(t, relay.client, client.At(500)), subscribe(t, relay.client, client.Latest()),
	}
	expect := func(from uint64, sub *client.Subscription) {
		t.Helper()
		for ; from < next; from++ {
			expectRecords(t, sub, from, text(from))
		}
	}
	expect(0, readers[0])
	expect(500, readers[1])

	// An idempotent publisher retries after a lost connection without duplicates.
	publisher, err := relay.client.NewPublisher(ordersStream, client.PublisherConfig{Idempotent: true})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = publisher.Close(bounded(t)) }()
	both := func() {
		t.Helper()
		if at := appendTo(t, d.connect(), text(next)); at != next {
			t.Fatalf("appended at %d instead of %d", at, next)
		}
		next++
		pending, err := publisher.Publish(bounded(t), client.Message{Payload: []byte(text(next))})
		if err != nil {
			t.Fatal(err)
		}
		if r, err := pending.Wait(bounded(t)); err != nil || r.Offset != next {
			t.Fatalf("published at %d instead of %d: %v", r.Offset, next, err)
		}
		next++
		for _, sub := range readers {
			expect(next-2, sub)
		}
	}
	both()

	if err := s.Stop(); err != nil {
		t.Fatal(err)
	}
	// The relay passes on the publish error, and its subscribers wait.
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	if r, err := relay.client.Publish(ctx, ordersStream, client.Message{Payload: []byte("lost")}); err == nil {
		t.Errorf("published at %d without a database", r.Offset)
	}
	for _, sub := range readers {
		expectNoRecords(t, sub)
	}
	if err := s.Run(bounded(t)); err != nil {
		t.Fatal(err)
	}
	both()

	// The stream has no owner, so the relay continues with the remaining broker.
	for _, m := range members[:2] {
		_ = m.client.Close()
		if err := m.Shutdown(bounded(t)); err != nil {
			t.Logf("shutdown: %v", err)
		}
	}
	both()
	late := subscribe(t, relay.client, client.Earliest())
	expect(0, late)
}

func TestRelayAcknowledgesThroughAnyStandaloneBroker(t *testing.T) {
	d, ctx := newDatabase(t), bounded(t)
	brokers := startMembers(t, func(c *broker.Config) { c.Cluster = nil })
	spec := admin.StreamSpec{Name: nameOf(orders), Durability: "Postgres", Database: admin.Database{DSNFile: d.file}}
	for _, b := range brokers {
		_, _, err := b.Admin().CreateStream(ctx, spec, rand.Text())
		testkit.Must(t, err)
		testkit.Eventually(t, "the stream is available", func() bool {
			st, err := b.Admin().Stream(ctx, nameOf(orders))
			return err == nil && st.Shards[0].Error == ""
		})
	}
	relay := startRelay(t, brokers)
	exec(t, d.connect(), "SELECT felix.append('orders', 'x') FROM generate_series(1, 6)")
	for _, b := range brokers {
		for _, path := range [][2]*member{{relay, b}, {b, relay}} {
			records, err := path[0].client.Group(ordersStream, "g").Poll(ctx, 0, client.PollOptions{Wait: patience})
			if err != nil || len(records) != 1 || records[0].Incarnation == "" {
				t.Fatalf("poll: %+v, %v", records, err)
			}
			testkit.Must(t, path[1].client.Group(ordersStream, "g").Ack(ctx, records[0]))
		}
	}
}
