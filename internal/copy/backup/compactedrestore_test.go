package backup

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/keytable"
)

func isCompactedTime(err error) bool {
	return err != nil && strings.Contains(err.Error(), "is compacted up to offset")
}

func TestRestoreUntilOfACompactedStreamIsExactOrRefused(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	simulate(t, func(t *testing.T, source, target *deployment, r *testRepository) {
		table, random := source.createTable(time.Second), rand.New(rand.NewPCG(testkit.Seed(t), 0))
		var times []time.Time
		var tables []map[string]string
		for i := range 18 {
			table.Write(source.records, 10, fmt.Sprint(random.IntN(7)-2))
			times, tables = append(times, time.Now()), append(tables, maps.Clone(table.Want))
			if time.Sleep(time.Duration(1+random.IntN(3)) * time.Second); i%6 == 5 {
				r.create(source)
				time.Sleep(time.Second)
			}
		}
		for i, until := range times {
			o := ordersAs(fmt.Sprint("copy", i))
			o.Until, table.Name, table.Want = until, o.As, tables[i]
			if _, err := r.Restore(t.Context(), target, o); !isCompactedTime(err) || i%6 == 5 {
				testkit.Must(t, err)
				table.Verify(target.Client)
			}
		}
	})
}

func TestRestoreUntilOmitsNoCompactedShard(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	simulate(t, func(t *testing.T, source, target *deployment, r *testRepository) {
		ctx, spec := t.Context(), keytable.New(t, named("orders")).Spec("", time.Hour)
		source.create(admin.StreamSpec{Name: spec.Name})
		r.create(source)
		times := []time.Time{time.Now().Add(time.Second)}
		time.Sleep(2 * time.Second)
		for _, change := range []admin.StreamChange{{Shards: new(uint32(8))}, {Compaction: &spec.Compaction}} {
			_, err := source.UpdateStream(ctx, spec.Name, change)
			testkit.Must(t, err)
		}
		key := []byte("a")
		for wire.ShardOf(key, true, 8, wire.RoutingModulo) == 0 {
			key[0]++
		}
		for range 3 {
			_, err := source.records.Publish(ctx, client.Stream{Namespace: "default", Name: "orders"}, client.Message{Key: key})
			testkit.Must(t, err)
			times = append(times, time.Now())
			time.Sleep(10 * time.Millisecond)
		}
		time.Sleep(20 * time.Second)
		r.create(source)
		if _, err := r.Restore(ctx, target, RestoreOptions{Until: times[1]}); !isCompactedTime(err) || strings.Contains(err.Error(), "shard 0") {
			t.Fatalf("restore to the time of a superseded value: got %v, want a refusal for an added shard", err)
		}
		r.restore(target, RestoreOptions{Until: times[0]})
	})
}

func TestMissedTombstonesAreSignalledAfterARestore(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	simulate(t, func(t *testing.T, source, target *deployment, _ *testRepository) {
		ctx, table, orders := t.Context(), source.createTable(time.Second), client.Stream{Namespace: "default", Name: "orders"}
		table.Write(source.records, 10, "deleted", "kept")
		var old client.Horizon
		_, _, err := source.records.Read(ctx, orders, client.ReadConfig{Horizon: &old})
		testkit.Must(t, err)
		table.Write(source.records, 10, "-deleted", "last")
		table.AwaitCompacted(source.Client, 0)
		for _, from := range []*deployment{source, target} { // the second backup is of a restored log
			r := openRepository(t, t.TempDir())
			r.create(from)
			testkit.Must(t, from.DeleteStream(ctx, table.Name))
			r.restore(target, RestoreOptions{})
			_, _, err = target.records.Read(ctx, orders, client.ReadConfig{From: 2, Horizon: new(old)})
			if e, ok := errors.AsType[*client.CursorError](err); !ok || e.Reason != wire.CursorPurged {
				t.Errorf("resume before the tombstone: got %v, want %s", err, wire.CursorPurged)
			}
			var fresh client.Horizon
			for _, offset := range []uint64{0, 2} {
				if got, _, err := target.records.Read(ctx, orders, client.ReadConfig{From: offset, MaxRecords: 1, Horizon: &fresh}); err != nil || len(got) != 1 {
					t.Errorf("replay at offset %d: got %v and %v, want one record", offset, got, err)
				}
			}
		}
	})
}

func TestEarlierCommandCannotOmitSettingsThatASizeLimitNeeds(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	simulate(t, func(t *testing.T, source, _ *deployment, r *testRepository) {
		limit, on := admin.Retention{MaxBytes: 1 << 20}, admin.Compaction{Enabled: true}
		for spec, refused := range map[admin.StreamSpec]bool{
			{Retention: limit}:                             false,
			{Retention: limit, Compaction: on}:             true,
			{Retention: limit, StorageCompression: "zstd"}: true,
			{Retention: admin.Retention{MaxBytes: 1 << 20, OnFull: "RejectNew"}, Compaction: on}: false,
		} {
			spec.Name = named("orders")
			source.create(spec)
			_, err := openRepository(t, t.TempDir()).Create(t.Context(), plainBroker{source}, CreateOptions{})
			if errors.Is(err, &admin.Error{Code: admin.CodeRefused}) != refused || !refused && err != nil {
				t.Errorf("backup of %+v: got %v, want refused %t", spec, err, refused)
			}
			r.create(source)
			testkit.Must(t, source.DeleteStream(t.Context(), spec.Name))
		}
	})
}

func TestRestoreWarnsOfExpandedRecordsAboveTheSizeLimit(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		bytes       int64
		noRetention bool
		warnings    int
	}{{100, false, 0}, {101, false, 1}, {101, true, 0}} {
		s := new(restoreSource)
		s.Spec = admin.StreamSpec{Name: named("orders"), Durability: "Durable", Retention: admin.Retention{MaxBytes: 100}}
		s.Shards = []shardBackup{{Chunks: []chunk{{object: object{Bytes: c.bytes}}}}}
		if _, err := planRestore(selection{streams: []*restoreSource{s}}, nil, &RestoreOptions{NoRetention: c.noRetention}); err != nil || len(s.warnings) != c.warnings {
			t.Errorf("plan %+v: got %q and %v, want %d warnings", c, s.warnings, err, c.warnings)
		}
	}
}

func TestRestoredShardKeepsATombstoneForAnotherShard(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, source, target *deployment, r *testRepository) {
		table := source.createTable(time.Second)
		var moved []string
		for i := 0; len(moved) < 3; i++ {
			if wire.ShardOf(fmt.Append(nil, i), true, 2, wire.RoutingModulo) == 1 {
				moved = append(moved, fmt.Sprint(i))
			}
		}
		table.Write(source.records, 10, moved[0])
		_, err := source.UpdateStream(t.Context(), table.Name, admin.StreamChange{Shards: new(uint32(2))})
		testkit.Must(t, err)
		table.Write(source.records, 10, "-"+moved[0], moved[2])
		time.Sleep(30 * time.Second)
		table.Write(source.records, 10, "-"+moved[1], moved[2])
		r.create(source)
		r.restore(target, RestoreOptions{})
		time.Sleep(90 * time.Second)
		orders := client.Stream{Namespace: "default", Name: "orders"}
		sub, err := target.records.Subscribe(t.Context(), orders, client.SubscribeConfig{Shard: 1, Start: client.Earliest(), Metadata: true})
		testkit.Must(t, err)
		defer sub.Close()
		for _, want := range []string{moved[0], moved[2]} {
			if e, err := sub.Next(t.Context()); err != nil || string(e.Metadata.Key) != want {
				t.Fatalf("read the restored shard 1: got %+v, %v; want key %s", e, err, want)
			}
		}
	})
}
