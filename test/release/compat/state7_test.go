//go:build compat

package compat

import (
	"context"
	"fmt"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/fieldtest"
)

// The fixtures in this file need format version 7.

// kafkaFixture stores the batches and sequences of an idempotent Kafka producer, and the offset of a Kafka group.
type kafkaFixture struct {
	producer  fieldtest.Producer
	committed int64
}

func (f *kafkaFixture) write(s session) {
	if !s.d.restored { // a backup has no producer state
		f.producer.Extend(s.T, s.client)
	}
	f.committed++
	testkit.Must(s, s.d.commitKafkaOffset(s.T, s.client, f.producer.Stream, f.committed))
}

func (f *kafkaFixture) verify(s session) {
	f.producer.Verify(s.T, s.client)
	s.d.wantKafkaOffset(s.T, s.with, f.producer.Stream, f.committed)
}

// messageIDFixture stores records with message IDs. Publishing one of them again must add nothing.
type messageIDFixture struct {
	stream client.Stream
	ids    []string
}

func (f *messageIDFixture) write(s session) {
	id := fmt.Sprint("id", len(f.ids))
	s.felix("pub", f.stream.Name, "--idempotent", "--id", id, id)
	f.ids = append(f.ids, id)
}

func (f *messageIDFixture) verify(s session) {
	for _, id := range f.ids {
		s.felix("pub", f.stream.Name, "--idempotent", "--id", id, "repeated")
	}
	var stored []string
	for _, r := range decodeLines[record](s.T, s.d.printAll(s.T, s.with, f.stream.Name, len(f.ids))) {
		stored = append(stored, r.Payload)
	}
	s.equal(f.stream.Name+": records", stored, f.ids)
}

// keyIndexFixture stores enough keyed records that a read by key builds a key index.
type keyIndexFixture struct {
	stream    client.Stream
	published int
}

func (f *keyIndexFixture) write(s session) {
	added := 2 * routingKeys
	if f.published == 0 {
		added = 100 * routingKeys
	}
	s.d.publish(s.T, s.with, f.stream.Name, f.published, f.published+added)
	f.published += added
}

func (f *keyIndexFixture) verify(s session) {
	ctx, cancel := context.WithTimeout(s.Context(), testkit.Timeout)
	defer cancel()
	// Counting backwards uses the index even while the records are in the tail ring.
	sub, err := s.client.Subscribe(ctx, f.stream, client.SubscribeConfig{Start: client.Last(1000), Keys: client.Keys("key1")})
	testkit.Must(s, err)
	defer sub.Close()
	for n := 1; n < f.published; n += routingKeys {
		e, err := sub.Next(ctx)
		testkit.Must(s, err)
		s.equal(f.stream.Name+": next record of key1", string(e.Payload), payload(n))
	}
}

// orderedGroupFixture stores an ordered group with a policy, a claimed record, and a record of that key waiting behind it.
type orderedGroupFixture struct {
	stream  client.Stream
	writes  int
	claimed client.Delivery
}

func (f *orderedGroupFixture) write(s session) {
	ledger := s.client.Group(f.stream, "ledger")
	if f.writes == 0 {
		s.felix("group", "create", f.stream.Name, "ledger", "--ordered", "--max-attempts", "9")
		s.felix("pub", f.stream.Name, "--idempotent", "--key", "account", payload(0))
	} else {
		testkit.Must(s, ledger.Ack(s.Context(), s.earlier(f.claimed)))
	}
	s.felix("pub", f.stream.Name, "--idempotent", "--key", "account", payload(f.writes+1))
	// A PostgreSQL stream acknowledges a record before the broker has read it back, and a poll sees only what was read.
	s.felix("sub", f.stream.Name, "--from", "earliest", "--count", fmt.Sprint(f.writes+2))
	deliveries, err := ledger.Poll(s.Context(), 0, client.PollOptions{MaxRecords: 100, Visibility: 12 * time.Hour})
	testkit.Must(s, err)
	s.equal(f.stream.Name+": delivered records", len(deliveries), 1)
	s.equal(f.stream.Name+": delivered record", string(deliveries[0].Payload), payload(f.writes))
	f.claimed = deliveries[0]
	f.writes++
}

func (f *orderedGroupFixture) verify(s session) {
	info, err := s.client.Group(f.stream, "ledger").Describe(s.Context(), 0)
	testkit.Must(s, err)
	s.equal(f.stream.Name+": ordering, attempts, committed offset, claims and waiting records",
		fmt.Sprint(info.Settings.Ordered, info.Settings.Policy.MaxAttempts, info.Committed, info.InFlight, info.Waiting),
		fmt.Sprint(true, 9, f.claimed.Offset, 1, 1))
}
