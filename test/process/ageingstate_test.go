//go:build chaos

package process

import (
	"bytes"
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/chaoskit"
	"felix.dev/felix/internal/testkit/kafkatest"
	"felix.dev/felix/internal/testkit/workload"
)

// The steps of the ageing test that fill shard state. Their numbers are the limits in docs/reference/limits.md.

var ageingCache = chaoskit.AdminName("cache").CacheName().EntryName()

func (a *ageing) shards(stream string) []admin.Shard {
	s, err := a.api.Stream(a.T.Context(), chaoskit.AdminName(stream))
	testkit.Must(a.T, err)
	return s.Shards
}

func (a *ageing) groupInfo(stream, group string) client.GroupInfo {
	info, err := a.cl.Group(workload.Stream(stream), group).Describe(a.T.Context(), 0)
	testkit.Must(a.T, err)
	return info
}

func (a *ageing) fillGroups() {
	const groups, shards = 256, 8 // together more than the series of a group metric
	a.Create("groups", "Quorum", func(s *admin.StreamSpec) { s.Shards = shards })
	create := func(ctx context.Context, i int) error {
		_, _, err := a.cl.Group(workload.Stream("groups"), strconv.Itoa(i/shards)).Create(ctx, uint32(i%shards), client.Earliest())
		return err
	}
	a.each("create group", groups*shards, create)
	a.checks[chaoskit.AdminName("groups")] = func() {
		a.expectReason("create a further group", create(a.T.Context(), groups*shards), "too_many_groups")
	}
}

// claimAll claims records until a poll returns none.
func (a *ageing) claimAll(g *client.Group) (all []client.Delivery) {
	for {
		got, err := g.Poll(a.T.Context(), 0, client.PollOptions{MaxRecords: 3000, Visibility: time.Hour})
		testkit.Must(a.T, err)
		if len(got) == 0 {
			return all
		}
		all = append(all, got...)
	}
}

func (a *ageing) fillUnfinished() {
	const records = 101_000
	a.Create("unfinished", "Quorum")
	testkit.Must(a.T, a.send(a.T.Context(), "unfinished", records, 1000, messagesOfSize(16)))
	a.expectEqual("unacknowledged records", len(a.claimAll(a.cl.Group(workload.Stream("unfinished"), "plain"))), 10_000)
	ordered := a.cl.Group(workload.Stream("unfinished"), "ordered")
	_, _, err := ordered.CreateWith(a.T.Context(), client.GroupConfig{Ordered: true})
	testkit.Must(a.T, err)
	var last any
	a.Until("the ordered group has read 100,000 records", func() bool {
		a.claimAll(ordered)
		info := a.groupInfo("unfinished", "ordered")
		last = info
		return info.InFlight+info.Waiting == 100_000
	}, &last)
	a.checks[chaoskit.AdminName("unfinished")] = func() {
		for _, group := range []string{"plain", "ordered"} {
			info := a.groupInfo("unfinished", group)
			a.expectEqual("existence and lag of group "+group, []any{info.Exists, info.Lag}, []any{true, uint64(records)})
		}
	}
}

// fillDeadLetters fails all records of a new stream. The last ones must be refused for the given reason.
func (a *ageing) fillDeadLetters(stream string, records, size int, reason string) {
	a.Create(stream, "Quorum")
	testkit.Must(a.T, a.send(a.T.Context(), stream, records, 1000, messagesOfSize(size)))
	g := a.cl.Group(workload.Stream(stream), "g")
	for claimed := a.claimAll(g); len(claimed) > 0; claimed = a.claimAll(g) {
		a.each("dead letter", len(claimed), func(ctx context.Context, i int) error {
			err := g.DeadLetter(ctx, claimed[i])
			if e, ok := errors.AsType[*client.Error](err); ok && e.Reason == reason {
				return nil
			}
			return err
		})
	}
	want := a.groupInfo(stream, "g")
	a.expectEqual("limit that the dead letters reached", want.DeferredReason, reason)
	a.checks[chaoskit.AdminName(stream)] = func() {
		got := a.groupInfo(stream, "g")
		a.expectEqual("dead letters, their bytes and the lag of "+stream,
			[]uint64{got.DeadLetters, got.DeadLetterBytes, got.Lag}, []uint64{want.DeadLetters, want.DeadLetterBytes, want.Lag})
	}
}

// eachKafka is like each, and gives every worker a Kafka connection.
func (a *ageing) eachKafka(what string, n int, f func(ctx context.Context, c *kafkatest.Client, i int) error) {
	idle := make(chan *kafkatest.Client, ageingWorkers)
	for range ageingWorkers {
		idle <- a.kafka()
	}
	defer func() {
		for range ageingWorkers {
			(<-idle).Close()
		}
	}()
	a.each(what, n, func(ctx context.Context, i int) error {
		c := <-idle
		defer func() { idle <- c }()
		err := f(ctx, c, i)
		for ; err != nil && kafkatest.Retriable(err) && ctx.Err() == nil; err = f(ctx, c, i) { // as a Kafka client does
			pauseFor(ctx, 100*time.Millisecond)
		}
		return err
	})
}

func (a *ageing) fillKafkaOffsets() {
	const groups = 10_000
	a.Create("offsets", "Quorum")
	testkit.Must(a.T, a.send(a.T.Context(), "offsets", 1, 1, messagesOfSize(16)))
	partition := kafkatest.Partition{Topic: "offsets"}
	commit := func(ctx context.Context, c *kafkatest.Client, i int) error {
		return (&kafkatest.Member{Client: c, Group: strconv.Itoa(i)}).Commit(ctx, partition, 1)
	}
	a.eachKafka("commit offset", groups, commit)
	c := a.kafka()
	defer c.Close()
	if err := commit(a.T.Context(), c, groups); err == nil {
		a.T.Error("commit of a further Kafka group: got no error, want a refusal")
	}
	want := a.shards("offsets")[0].StateBytes["kafka_offsets"]
	a.checks[chaoskit.AdminName("offsets")] = func() {
		a.eachKafka("fetch offset", 10, func(ctx context.Context, c *kafkatest.Client, i int) error {
			got, err := (&kafkatest.Member{Client: c, Group: strconv.Itoa(i * 1111)}).Committed(ctx, partition)
			if err == nil {
				a.expectEqual("committed Kafka offset", got, int64(1))
			}
			return err
		})
		a.expectEqual("memory of Kafka offsets", a.shards("offsets")[0].StateBytes["kafka_offsets"], want)
	}
}

func (a *ageing) fillProducers() {
	const producers, nativeBatches, kafkaBatches = 4100, 64, 5
	a.Create("producers", "Quorum")
	a.each("publisher", producers, func(ctx context.Context, _ int) error {
		return a.send(ctx, "producers", nativeBatches, 1, messagesOfSize(16))
	})
	a.eachKafka("Kafka producer", producers, func(ctx context.Context, c *kafkatest.Client, i int) error {
		batches := make([]kafkatest.Batch, kafkaBatches)
		for j := range batches {
			batches[j] = kafkatest.Batch{Producer: int64(i + 1), Sequence: int32(j), Records: []kafkatest.Record{{Value: []byte("v")}}}
		}
		_, err := c.Produce(ctx, kafkatest.Partition{Topic: "producers"}, batches...)
		return err
	})
	a.checks[chaoskit.AdminName("producers")] = func() {
		a.expectEqual("records of the producers", a.count("producers", client.KeyFilter{}), producers*(nativeBatches+kafkaBatches))
	}
}

// count reads a stream's first shard and returns the number of matching records.
func (a *ageing) count(stream string, keys client.KeyFilter) (n int) {
	for from := a.shards(stream)[0].OldestOffset; ; { // above 0 once tombstones have been evicted
		events, next, err := a.cl.Read(a.T.Context(), workload.Stream(stream), client.ReadConfig{From: from, Keys: keys})
		testkit.Must(a.T, err)
		if next == from {
			return n
		}
		n, from = n+len(events), next
	}
}

func (a *ageing) fillPostgresProducers() {
	const limit, producers = 4096, 4200
	a.Create("postgres", "Postgres", func(s *admin.StreamSpec) {
		s.Database.DSNFile, s.Retention.MaxBytes = "dsn", 1<<30 // with a limit, eviction runs more often
	})
	a.each("publisher", producers, func(ctx context.Context, _ int) error { return a.send(ctx, "postgres", 1, 1, messagesOfSize(16)) })
	db, err := pgx.Connect(a.T.Context(), string(testkit.ReadFile(a.T, a.dsnFile)))
	testkit.Must(a.T, err)
	defer db.Close(a.T.Context())
	var rows any
	a.Until("the database has 4,096 producers", func() bool {
		testkit.Must(a.T, db.QueryRow(a.T.Context(), "SELECT count(*) FROM felix.producers").Scan(&rows))
		return rows == int64(limit)
	}, &rows)
	a.checks[chaoskit.AdminName("postgres")] = func() {
		a.expectEqual("records of the PostgreSQL producers", a.count("postgres", client.KeyFilter{}), producers)
	}
}

// fillKeyIndex replaces all records of an indexed stream several times. Retention must limit the index.
func (a *ageing) fillKeyIndex() {
	const rounds, records, retained, entryBytes = 8, 250_000, 8 << 20, 16
	a.Create("keyed", "Quorum", func(s *admin.StreamSpec) { s.Retention.MaxBytes = retained })
	key := func(i int) string { return "user/" + strconv.Itoa(i) }
	var sizes []float64
	for round := range rounds {
		testkit.Must(a.T, a.send(a.T.Context(), "keyed", records, 1000, func(i int) client.Message {
			return client.Message{Key: []byte(key(round*records + i)), Payload: filled(1, 16)}
		}))
		a.checks[chaoskit.AdminName("keyed")] = func() {
			events, _, err := a.cl.Read(a.T.Context(), workload.Stream("keyed"), client.ReadConfig{Last: 1, Keys: client.Keys(key(round*records + records*3/4))})
			testkit.Must(a.T, err)
			a.expectEqual("records of one key", len(events), 1)
		}
		var size float64
		var last any
		a.Until("the key index covers about the retained records", func() bool {
			a.checks[chaoskit.AdminName("keyed")]()
			size = a.scrape(a.Leader("keyed", 0))[`felix_history_bytes{structure="key_indexes"}`]
			last = size
			return size > records*entryBytes/4 && size < 2.5*records*entryBytes
		}, &last)
		sizes = append(sizes, size/(1<<20))
	}
	a.T.Logf("key index in MiB, by round: %.1f", sizes)
}

func (a *ageing) fillMessageIDs() {
	const limit, ids = 500_000, 505_000
	a.Create("ids", "Quorum")
	message := func(i int) client.Message { return client.Message{ID: strconv.Itoa(i)} }
	testkit.Must(a.T, a.send(a.T.Context(), "ids", ids, 1000, message))
	expectKnown := func(i int, want bool) {
		receipt, err := a.cl.Publish(a.T.Context(), workload.Stream("ids"), message(i))
		testkit.Must(a.T, err)
		a.expectEqual("whether message ID "+strconv.Itoa(i)+" is a duplicate", receipt.Duplicate, want)
	}
	expectKnown(0, false)
	a.checks[chaoskit.AdminName("ids")] = func() {
		expectKnown(ids-limit+1, true)
		expectKnown(ids-1, true)
	}
}

// fillShare writes values until their stream has used up its share of the memory, which is less than the size limit of
// a shard. Another stream must then still be able to add state.
func (a *ageing) fillShare(name admin.Name, put func(key string, value []byte) error, get func(key string) ([]byte, error)) {
	const valueBytes = 256 << 10
	keys := 0
	for ; ; keys++ {
		if err := put(strconv.Itoa(keys), filled(keys, valueBytes)); err != nil {
			a.expectReason("fill "+name.String(), err, "memory_full")
			a.T.Logf("after %d values: %v", keys, err)
			break
		}
	}
	a.Create("small", "Quorum")
	change := client.StateChange{Key: "k", Value: filled(0, 2*valueBytes)}
	_, err := a.cl.Commit(a.T.Context(), workload.Stream("small"), client.Commit{Event: []byte("e"), Changes: []client.StateChange{change}})
	testkit.Must(a.T, err)
	a.deleteEntry(chaoskit.AdminName("small"))
	a.checks[name] = func() {
		for key := range keys {
			if got, err := get(strconv.Itoa(key)); !bytes.Equal(got, filled(key, valueBytes)) {
				a.T.Fatalf("read key %d of %s: got %.16q and %v, want %q", key, name, got, err, filled(key, 16))
			}
		}
	}
}

func (a *ageing) fillCache() {
	ctx := a.T.Context()
	_, _, err := a.api.CreateCache(ctx, admin.CacheSpec{CacheName: ageingCache.CacheName(), Durability: "Quorum", Limits: admin.CacheLimits{MaxBytes: 256 << 20}}, "")
	testkit.Must(a.T, err)
	a.fillShare(ageingCache, func(key string, value []byte) error {
		_, err := a.cl.Cache(workload.Namespace, "cache").Put(ctx, key, value, 0)
		return err
	}, func(key string) ([]byte, error) {
		e, _, err := a.cl.Cache(workload.Namespace, "cache").Get(ctx, key)
		return e.Value, err
	})
}

func (a *ageing) fillCommitState() {
	ctx := a.T.Context()
	a.Create("commits", "Quorum")
	a.fillShare(chaoskit.AdminName("commits"), func(key string, value []byte) error {
		_, err := a.cl.Commit(ctx, workload.Stream("commits"), client.Commit{Event: []byte("e"), Changes: []client.StateChange{{Key: key, Value: value}}})
		return err
	}, func(key string) ([]byte, error) {
		v, err := a.cl.State(ctx, workload.Stream("commits"), nil, key)
		return v.Value, err
	})
}
