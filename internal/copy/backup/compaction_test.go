package backup

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/logpage"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/fieldtest"
	"felix.dev/felix/internal/testkit/keytable"
	"felix.dev/felix/internal/testkit/simcluster"
)

// largeValue is the size of a value whose chunk is reused.
const largeValue = smallChunkBytes + 1000

func (d *deployment) createTable(tombstoneLifetime time.Duration) *keytable.Table {
	table := keytable.New(d.t, named("orders"))
	d.create(table.Spec("Durable", tombstoneLifetime))
	return table
}

func TestIncrementalBackupOfACompactedLog(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for name, c := range map[string]struct {
		lifetime   time.Duration
		deleted    string
		tombstones int
		reused     bool
	}{
		"tombstone retained": {time.Hour, "-small", 1, true},
		"tombstone purged":   {time.Second, "-small", 0, false},
		"log has shrunk":     {time.Hour, "-large", 1, false},
		"last record gone":   {time.Hour, "-last", 1, false},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, source, target *deployment, r *testRepository) {
				table := source.createTable(c.lifetime)
				table.Write(source.records, largeValue, "large")
				table.Write(source.records, 1000, "small", "last")
				r.create(source)
				table.Write(source.records, 1000, c.deleted, "new")
				table.AwaitCompacted(source.Client, c.tombstones)
				if b := r.create(source); b.UploadedBytes < b.Bytes != c.reused {
					t.Errorf("second backup: uploaded %d of %d bytes, want reuse %t", b.UploadedBytes, b.Bytes, c.reused)
				}
				r.verified()
				r.restore(target, RestoreOptions{})
				if log := table.Verify(target.Client); log.PlainValues > 0 || log.Tombstones != c.tombstones {
					t.Errorf("restored log: got %+v, want no plain values and %d tombstones", log, c.tombstones)
				}
				table.AwaitCompacted(target.Client, c.tombstones)
			})
		})
	}
}

// A purge happens before each of the backup's reads in turn.
func TestBackupDuringAPurge(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	t.Parallel()
	for at, reads := 1, 1; at <= reads; at++ {
		simulate(t, func(t *testing.T, source, target *deployment, r *testRepository) {
			table := source.createTable(time.Second)
			table.Write(source.records, 1000, "deleted", "updated", "kept")
			tables := map[uint64]map[string]string{}
			write := func(keys ...string) {
				for _, key := range keys {
					table.Write(source.records, 1000, key)
					tables[table.Last+1] = maps.Clone(table.Want)
				}
			}
			reads = 0
			b := r.create(busy(source, func() {
				if reads++; reads == at {
					write("-deleted", "updated", "new")
					table.AwaitCompacted(source.Client, 0)
				}
				write("busy")
			}))
			m, err := r.readManifest(t.Context(), b.ID, visitor{})
			testkit.Must(t, err)
			r.restore(target, RestoreOptions{})
			table.Want = tables[m.Streams[0].Shards[0].Next]
			table.Verify(target.Client)
		})
	}
}

func TestBackupSlowerThanTheTombstoneLifetime(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	simulate(t, func(t *testing.T, source, target *deployment, r *testRepository) {
		table := source.createTable(time.Second)
		table.Write(source.records, 400<<10, strings.Split("abcdefghijkl", "")...)
		r.create(busy(source, func() {
			table.Write(source.records, 0, "-gone")
			time.Sleep(8 * time.Second)
		}))
		r.restore(target, RestoreOptions{})
		table.Verify(target.Client)
		table.AwaitCompacted(source.Client, 1)
	})
}

func TestRestoreUntilRejectsACompactedTime(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, source, target *deployment, r *testRepository) {
		table := source.createTable(time.Hour)
		pause := func() time.Time {
			time.Sleep(10 * time.Millisecond)
			defer time.Sleep(10 * time.Millisecond)
			return time.Now()
		}
		table.Write(source.records, 1000, "a", "b")
		first := r.create(source)
		early := pause()
		table.Write(source.records, 1000, "-b", "a", "c")
		table.AwaitCompacted(source.Client, 1)
		late, want := pause(), maps.Clone(table.Want)
		table.Write(source.records, 1000, "-a")
		r.create(source)

		_, err := r.Restore(t.Context(), target, RestoreOptions{Until: early})
		if remedy := "--backup " + first.ID; err == nil || !strings.Contains(err.Error(), remedy) {
			t.Fatalf("restore to a compacted time: got %v, want an error with %q", err, remedy)
		}
		if got := r.restore(target, RestoreOptions{Until: late}).Streams[0].Warnings; len(got) > 0 {
			t.Errorf("restore to a later time: got the warnings %q, want none", got)
		}
		table.Want = want
		table.Verify(target.Client)
	})
}

// Both backups would be the same if a rollback had replaced the first one's last record.
func TestRestoreUntilDistrustsProgressThatCompactionHides(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	simulate(t, func(t *testing.T, source, target *deployment, r *testRepository) {
		table := source.createTable(time.Hour)
		table.Write(source.records, 1000, "a", "b")
		r.create(source)
		time.Sleep(time.Second)
		table.Write(source.records, 1000, "b", "b")
		table.AwaitCompacted(source.Client, 0)
		o := RestoreOptions{Until: time.Now()}
		time.Sleep(time.Second)
		r.create(source)
		sel, err := r.selectUntil(t.Context(), &o)
		testkit.Must(t, err)
		if got := sel.streams[0].Shards[0].earlier; got != nil {
			t.Errorf("source of the groups' progress: got %+v, want none", got)
		}
		if got := r.restore(target, o).Streams[0].Warnings; len(got) != 1 || !strings.Contains(got[0], "volume rollback") {
			t.Errorf("restore: got the warnings %q, want one about a volume rollback", got)
		}
		table.Verify(target.Client)
	})
}

func TestRestoreUntilUndoesEnablingCompaction(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, source, target *deployment, r *testRepository) {
		source.create(admin.StreamSpec{Name: named("orders")})
		r.create(source)
		time.Sleep(time.Second)
		_, err := source.UpdateStream(t.Context(), named("orders"), admin.StreamChange{Compaction: &admin.Compaction{Enabled: true}})
		testkit.Must(t, err)
		r.create(source)
		warnings := r.restore(target, RestoreOptions{Until: time.Now().Add(-time.Second / 2)}).Streams[0].Warnings
		if st, err := target.Stream(t.Context(), named("orders")); err != nil || st.Spec.Compaction.Enabled || len(warnings) != 1 {
			t.Errorf("restore: got %+v, %q and %v, want no compaction and one warning", st.Spec.Compaction, warnings, err)
		}
	})
}

// The earlier backup has a value that was later trimmed, and the later backup lacks its tombstone.
func TestUndoingATrimRevivesNoKey(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	simulate(t, func(t *testing.T, source, target *deployment, r *testRepository) {
		table := source.createTable(time.Second)
		table.Write(source.records, 1000, "deleted", "kept")
		r.create(source)
		table.Write(source.records, 1000, "-deleted", "new")
		table.AwaitCompacted(source.Client, 0)
		until := time.Now()
		time.Sleep(10 * time.Millisecond)
		source.trim("orders", 1)
		r.create(source)
		if got := r.restore(target, RestoreOptions{Until: until}).Streams[0].Warnings; len(got) != 1 {
			t.Errorf("restore: got the warnings %q, want one", got)
		}
		table.Verify(target.Client)
	})
}

func TestReusedChunksRestoreNoStaleSequence(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	simulate(t, func(t *testing.T, source, target *deployment, r *testRepository) {
		table, p := source.createTable(time.Hour), fieldtest.Producer{Stream: "orders"}
		for i, key := range []string{"a", "b"} {
			_, err := p.Send(source.records, 1, 2*i, 2*i+2)
			testkit.Must(t, err)
			table.Write(source.records, largeValue, key)
			time.Sleep(time.Duration(i) * time.Minute) // compaction strips the producer fields
			r.create(source)
		}
		r.restore(target, RestoreOptions{})
		if _, err := p.Send(target.records, 1, 4, 5); err != nil {
			t.Errorf("next batch after the restore: got %v, want success", err)
		}
	})
}

func TestCompactedQuorumStreamIsRestoredTwice(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		members, table := simcluster.Start(t, 3).Members(), keytable.New(t, named("orders"))
		d := &deployment{Client: members[0].Admin(), records: members[0].Client(), t: t}
		d.create(table.Spec("Quorum", 20*time.Second))
		table.Write(d.records, 1000, "a", "b", "-a", "b", "c")
		table.AwaitCompacted(d.Client, 1)
		for _, n := range members[:2] {
			r := openRepository(t, t.TempDir())
			r.create(n.Admin())
			testkit.Must(t, d.DeleteStream(t.Context(), table.Name))
			r.restore(d, RestoreOptions{})
			if log := table.Verify(d.Client); log.PlainValues > 0 || log.Tombstones != 1 {
				t.Errorf("restored log: got %+v, want no plain values and one tombstone", log)
			}
		}
		table.AwaitCompacted(d.Client, 0)
	})
}

// plainBroker uses page version 1, like a command or broker of an earlier release.
type plainBroker struct{ Broker }

func (b plainBroker) ReadLog(ctx context.Context, shard admin.ShardRef, from uint64) (admin.LogPage, error) {
	shard.PageVersion = 0
	return b.Broker.ReadLog(ctx, shard, from)
}

func (b plainBroker) ImportLog(ctx context.Context, shard admin.ShardRef, page []byte) (admin.ImportResult, error) {
	if logpage.Describe(page).Compressed {
		return admin.ImportResult{}, &admin.Error{Code: admin.CodeInvalidRequest, Retry: admin.RetryFatal, Message: "unknown flags 0x2"}
	}
	return b.Broker.ImportLog(ctx, shard, page)
}

func TestPageVersion1IsPlain(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	simulate(t, func(t *testing.T, source, target *deployment, r *testRepository) {
		table := source.createTable(time.Hour)
		table.Write(source.records, 1000, "a", "a", "b")
		if plain, stored := openRepository(t, t.TempDir()).create(plainBroker{source}), r.create(source); plain.Bytes < 6000 || stored.Bytes > 4000 {
			t.Errorf("backups of 6000 bytes: got %d plain and %d stored, want at least 6000 and at most 4000", plain.Bytes, stored.Bytes)
		}
		r.restore(plainBroker{target}, RestoreOptions{})
		table.Verify(target.Client)
		table.AwaitCompacted(source.Client, 0)
		if _, err := r.Create(t.Context(), plainBroker{source}, CreateOptions{}); !errors.Is(err, &admin.Error{Code: admin.CodeRefused}) {
			t.Errorf("plain backup of a compacted log: got %v, want %s", err, admin.CodeRefused)
		}
	})
}

func TestImportRejectsBadCompressedBatches(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	simulate(t, func(t *testing.T, _, target *deployment, _ *testRepository) {
		st, err := target.BeginRestore(t.Context(), admin.RestoreRequest{Spec: admin.StreamSpec{Name: named("orders")}, Source: "test", FirstOffsets: []uint64{0}})
		testkit.Must(t, err)
		events := wire.RecordsOf(make([]byte, 900_000))
		plain := seglog.Record{Kind: seglog.KindEvents, Count: 1, Frame: append(wire.BeginOffsetFrame(nil, 0, 1, len(events.Bytes)), events.Bytes...)}
		many := slices.Repeat([]seglog.Record{plain.Compress()}, 20)
		for i := range many {
			many[i].Base = uint64(i)
		}
		truncated := many[0]
		truncated.Frame = truncated.Frame[:len(truncated.Frame)-1]
		for name, records := range map[string][]seglog.Record{"oversized": many, "truncated": {truncated}} {
			_, err := target.ImportLog(t.Context(), admin.ShardRef{Name: st.Spec.Name, Incarnation: st.Incarnation}, logpage.Append(nil, records...))
			if !isInvalidRequest(err) {
				t.Errorf("%s import: got %v, want %s", name, err, admin.CodeInvalidRequest)
			}
		}
	})
}

func TestRestoreCompactedFixture(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	simulate(t, func(t *testing.T, source, target *deployment, _ *testRepository) {
		table, r := source.createTable(time.Hour), openRepository(t, "testdata/compacted")
		table.Write(source.records, 500, "a", "b", "-a", "b", "c")
		r.restore(target, RestoreOptions{})
		if log := table.Verify(target.Client); log.PlainValues > 0 || log.Tombstones != 1 || log.Removals != 2 {
			t.Errorf("restored log: got %+v, want no plain values, one tombstone and two removals", log)
		}
		m, err := decodeManifest(bytes.NewReader(testkit.ReadFile(t, r.files(manifestFolder)[0])), visitor{})
		testkit.Must(t, err)
		m.Streams[0].Shards[0].Compaction.Point += 10
		if _, err := m.encode(); !errors.Is(err, ErrCorrupt) {
			t.Errorf("manifest that ends below its compaction point: got %v, want %v", err, ErrCorrupt)
		}
	})
}

func TestUnfinalizedBrokerRestoresOnlyPlainRecords(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, r := simcluster.New(t, testkit.Seed(t)), openRepository(t, t.TempDir())
		current, old := c.AddStandalone("source").Start(), c.AddStandalone("target")
		testkit.Must(t, vfs.MkdirAllSync(old.Disk(), simcluster.DataDir, 0o750))
		testkit.Must(t, vfs.WriteFileAtomic(old.Disk(), path.Join(simcluster.DataDir, "unfinalized"), nil, 0o640))
		source, target := &deployment{Client: current.Admin(), records: current.Client(), t: t}, old.Start().Admin()
		table := source.createTable(time.Hour)
		table.Write(source.records, 1000, "a", "a", "b")
		on, off := new(table.Spec("", time.Hour).Compaction), new(admin.Compaction)
		backUpWithoutSettings := func() {
			_, err := source.UpdateStream(t.Context(), table.Name, admin.StreamChange{StorageCompression: new("none"), Compaction: off, If: admin.StreamCondition{Compaction: on}})
			testkit.Must(t, err)
			r.create(source)
		}
		backUpWithoutSettings()
		r.restore(target, RestoreOptions{})
		if got := table.Verify(target).PlainValues; got != 3 {
			t.Errorf("restored log: got %d plain values, want 3", got)
		}

		_, err := source.UpdateStream(t.Context(), table.Name, admin.StreamChange{Compaction: on, If: admin.StreamCondition{Compaction: off}})
		testkit.Must(t, err)
		table.AwaitCompacted(source.Client, 0)
		r = openRepository(t, t.TempDir()) // without chunks to reuse
		backUpWithoutSettings()
		if _, err := r.Restore(t.Context(), target, ordersAs("compacted")); !errors.Is(err, &admin.Error{Code: admin.CodeRefused}) {
			t.Errorf("restore of a compacted log: got %v, want %s", err, admin.CodeRefused)
		}
	})
}

func TestBackupOfALogThatEndsWithATombstone(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	simulate(t, func(t *testing.T, source, target *deployment, r *testRepository) {
		table := source.createTable(time.Second)
		table.Write(source.records, 1000, "a", "b", "c", "-a", "-b")
		table.AwaitCompacted(source.Client, 1)
		r.create(source)
		r.restore(target, RestoreOptions{})
		time.Sleep(time.Minute)
		if log := table.Verify(target.Client); log.Values != 1 || log.Tombstones != 1 {
			t.Errorf("restored log: got %+v, want one value and the last tombstone", log)
		}
	})
}
