package postgres

import (
	"crypto/rand"
	"errors"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// wantRecords checks the count that `felix stream list` shows and the offset at which `felix sub --to-end` stops.
func wantRecords(t *testing.T, shard *admin.Shard, c *client.Client, records, end uint64) {
	t.Helper()
	if got := shard.NextOffset - shard.OldestOffset - shard.GapOffsets; got != records {
		t.Errorf("the stream shows %d records, want %d: %+v", got, records, shard)
	}
	sub := subscribe(t, c, client.Earliest())
	defer sub.Close()
	if got := sub.LiveOffset(); got != end {
		t.Errorf("a subscription from %d ends at %d, want %d", sub.StartOffset(), got, end)
	}
}

func TestRecreatedStreamIsEmptyAtEveryBroker(t *testing.T) {
	d := newDatabase(t)
	members := startCluster(t)
	spec := admin.StreamSpec{Name: nameOf(orders), Durability: "Postgres", Database: admin.Database{DSNFile: d.file}}
	everywhere := func(records, end uint64) {
		t.Helper()
		for _, m := range members {
			var st admin.Stream
			testkit.Eventually(t, "the broker has read the stream", func() bool {
				var err error
				st, err = m.Admin().Stream(bounded(t), nameOf(orders))
				return err == nil && st.Shards[0].Error == "" && st.Shards[0].NextOffset >= end
			})
			wantRecords(t, &st.Shards[0], m.client, records, end)
		}
	}
	for round := range uint64(3) {
		_, _, err := members[round].Admin().CreateStream(bounded(t), spec, rand.Text())
		testkit.Must(t, err)
		first := 2 * round // each round appends one record and skips one offset
		everywhere(0, first)
		if at := appendTo(t, d.connect(), "a"); at != first {
			t.Fatalf("the first record of round %d has offset %d, want %d", round, at, first)
		}
		everywhere(1, first+1)
		testkit.Must(t, members[round].Admin().DeleteStream(bounded(t), nameOf(orders)))
	}
}

// A broker that has not reached the database since it started does not know how long the stream is.
func TestStreamDeletedWithoutDatabaseIsRecreatedEmpty(t *testing.T) {
	d := newDatabase(t)
	b := startBroker(t, polls(10*time.Millisecond))
	b.create(d)
	c := d.connect()
	exec(t, c, "SELECT felix.open_stream($1, $2)", orders, int64(1<<41)) // simulates a long history
	old := appendTo(t, c, "old")
	d.write(d.dsnOf("missing_role", "x"))
	b.restart()
	testkit.Must(t, b.Admin().DeleteStream(bounded(t), nameOf(orders)))

	d.write(d.dsn())
	b.create(d)
	sub := b.subscribe(client.Earliest())
	if sub.StartOffset() <= old {
		t.Fatalf("the recreated stream starts at offset %d, but the deleted stream had a record at %d", sub.StartOffset(), old)
	}
	at := appendTo(t, c, "new")
	expectRecords(t, sub, at, "new")
	wantRecords(t, new(b.shard(orders)), b.client, 1, at+1)
}

// A broker of an earlier release, or another deployment, skips an offset when it deletes its stream.
func TestSkippedOffsetsAtTheEndAreNotAwaited(t *testing.T) {
	d := newDatabase(t)
	b := startBroker(t, polls(10*time.Millisecond))
	b.create(d)
	c := d.connect()
	appendTo(t, c, "a")
	exec(t, c, "SELECT felix.end_stream($1), felix.end_stream($1)", orders)
	for range 2 {
		testkit.Eventually(t, "the broker has read the stream", func() bool { return b.shard(orders).NextOffset == 3 })
		wantRecords(t, new(b.shard(orders)), b.client, 1, 1)
		b.restart()
	}
}

func TestRecreatedStreamRejectsEarlierDeliveries(t *testing.T) {
	d, ctx := newDatabase(t), bounded(t)
	b := startBroker(t)
	b.create(d)
	b.publishWithRetry("a")
	g := b.client.Group(ordersStream, "g")
	records, err := g.Poll(ctx, 0, client.PollOptions{Wait: patience})
	testkit.Must(t, err)
	testkit.Must(t, b.Admin().DeleteStream(ctx, nameOf(orders)))
	b.create(d)
	err = g.Ack(ctx, records[0])
	if e, ok := errors.AsType[*client.Error](err); !ok || e.Code != wire.CodeNotFound {
		t.Errorf("acknowledge a record of the deleted stream: %v", err)
	}
}

// Another deployment leaves a long range of skipped offsets when it recreates a stream that it deleted during an outage.
func TestHistoryCrossesSkippedOffsetsInFewQueries(t *testing.T) {
	d := newDatabase(t)
	b := startBroker(t, polls(10*time.Millisecond))
	b.create(d)
	c := d.connect()
	before := appendTo(t, c, "before")
	exec(t, c, "SELECT felix.open_stream($1, $2)", orders, int64(1<<40))
	after := appendTo(t, c, "after")
	b.restart() // empties the tail ring

	sub := b.subscribe(client.Earliest())
	expectRecords(t, sub, before, "before")
	expectRecords(t, sub, after, "after")
	if n := b.count("felix_postgres_history_reads_total"); n < 1 || n > 3 {
		t.Errorf("the subscriber needed %v history queries, want 1 to 3", n)
	}
}

func TestGroupCrossesSkippedOffsets(t *testing.T) {
	d := newDatabase(t)
	b := startBroker(t, polls(10*time.Millisecond))
	b.create(d)
	c := d.connect()
	before := appendTo(t, c, "before")
	exec(t, c, "SELECT felix.open_stream($1, $2)", orders, int64(1<<40))
	after := appendTo(t, c, "after")
	b.restart() // empties the tail ring

	g := b.client.Group(ordersStream, "g")
	for _, want := range []uint64{before, after} {
		records, err := g.Poll(bounded(t), 0, client.PollOptions{MaxRecords: 1, Wait: patience})
		testkit.Must(t, err)
		if len(records) != 1 || records[0].Offset != want {
			t.Fatalf("polled %+v, want the record at offset %d", records, want)
		}
		testkit.Must(t, g.Ack(bounded(t), records[0]))
	}
}
