package backup

import (
	"context"
	"errors"
	"os"
	"slices"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
)

func TestIncrementalBackup(t *testing.T) {
	t.Parallel()
	d, r := withOrders(t, 10, 100<<10), openRepository(t, t.TempDir())
	full := r.create(d)
	for _, added := range []int{0, 3, 3} {
		if added > 0 {
			d.publish("orders", added, 0)
		}
		if c := r.create(d); c.UploadedBytes*100 > full.UploadedBytes {
			t.Errorf("uploaded %d of %d bytes for %d new records", c.UploadedBytes, full.UploadedBytes, added)
		}
	}
	_, err := r.Prune(t.Context(), PruneOptions{Keep: 1})
	testkit.Must(t, err)
	if chunks := r.files(chunkFolder); len(chunks) != 2 {
		t.Errorf("small increments were not merged: %v", chunks)
	}
	r.restore(d, ordersAs("copy"))
	d.wantEvents("copy", d.events("orders"))
}

func TestBackupAfterVolumeRollbackDoesNotMixHistories(t *testing.T) {
	t.Parallel()
	d, r := withOrders(t, 2, 0), openRepository(t, t.TempDir())
	data := d.files.Brokers[0].DataDir()
	d.stop()
	testkit.Must(t, os.CopyFS(data+".snapshot", os.DirFS(data)))
	d.start()
	d.publish("orders", 2, smallChunkBytes)
	r.create(d)
	d.stop()
	testkit.Must(t, errors.Join(os.RemoveAll(data), os.Rename(data+".snapshot", data)))
	d.start()
	d.publish("orders", 4, 1)
	r.create(d)
	r.restore(d, ordersAs("copy"))
	d.wantEvents("copy", d.events("orders"))
}

// truncatedBroker serves logs that lack their oldest segments.
type truncatedBroker struct {
	Broker
	oldest uint64
}

func (b truncatedBroker) ReadLog(ctx context.Context, shard admin.ShardRef, from uint64) (admin.LogPage, error) {
	p, err := b.Broker.ReadLog(ctx, shard, max(from, b.oldest))
	p.OldestOffset = b.oldest
	return p, err
}

func TestIncrementalBackupIncludesRecoveredOldestRecords(t *testing.T) {
	t.Parallel()
	d, r := withOrders(t, 10, 0), openRepository(t, t.TempDir())
	for _, name := range []string{"never-copied", "in-first-chunk"} {
		r.create(truncatedBroker{d, 5})
		r.create(d)
		r.restore(d, ordersAs(name))
		d.wantEvents(name, d.events("orders"))
	}
}

func TestFailedBackupIsNotListed(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	t.Parallel()
	d := withOrders(t, 50, 100<<10)
	for puts := range int64(4) { // the lease, two chunks and the manifest
		r := openRepository(t, t.TempDir())
		r.failAfter("put", puts)
		if _, err := r.Create(t.Context(), d, CreateOptions{}); !errors.Is(err, errStore) {
			t.Fatalf("after %d writes: %v", puts, err)
		}
		if list, err := r.List(t.Context()); err != nil || len(list) != 0 {
			t.Errorf("after %d writes: listed %v: %v", puts, list, err)
		}
		r.failAfter("", 0)
		if c := r.create(d); r.verified() != 1 || puts > 1 && c.UploadedBytes >= chunkBytes {
			t.Errorf("after %d writes: the retry created %+v", puts, c)
		}
	}
}

func TestChangesDuringBackup(t *testing.T) {
	t.Parallel()
	d, r := withOrders(t, 70, 100<<10), openRepository(t, t.TempDir())

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	r.duringUpload(1, cancel)
	if _, err := r.Create(ctx, d, CreateOptions{}); !errors.Is(err, context.Canceled) || len(r.files("*")) != 0 {
		t.Errorf("a canceled backup left %v: %v", r.files("*"), err)
	}

	r.duringUpload(1, func() { d.publish("orders", 30, 100<<10) })
	if c := r.create(d); c.Records != 100 {
		t.Errorf("backup of 70 records and 30 published during the copy: got %d records, want 100", c.Records)
	}

	r = openRepository(t, t.TempDir())
	r.duringUpload(1, func() {
		_, err := d.UpdateStream(t.Context(), named("orders"), admin.StreamChange{Retention: &admin.Retention{MaxBytes: 2 << 20}})
		testkit.Must(t, err)
		testkit.Eventually(t, "retention", func() bool { return d.events("orders")[0].Offset > 70 })
	})
	r.create(d)
	o := ordersAs("copy")
	o.NoRetention = true
	r.restore(d, o)
	d.wantEvents("copy", d.events("orders"))
}

// staleBroker lists streams that may have been deleted since.
type staleBroker struct {
	Broker
	streams []admin.Stream
}

func (b staleBroker) Entries(context.Context) ([]admin.Stream, error) {
	return b.streams, nil
}

func TestBackupOmitsStreamDeletedMeanwhile(t *testing.T) {
	t.Parallel()
	d := withOrders(t, 3, 0)
	d.create(admin.StreamSpec{Name: named("gone")})
	streams, err := listStreams(t.Context(), d)
	testkit.Must(t, errors.Join(err, d.DeleteStream(t.Context(), named("gone"))))
	if c := openRepository(t, t.TempDir()).create(staleBroker{d, streams}); c.Streams != 1 || c.Records != 3 {
		t.Errorf("created %+v", c)
	}
}

// corruptExcept changes a byte of every object but the given files.
func (r *testRepository) corruptExcept(intact ...string) {
	for _, file := range r.files(chunkFolder) {
		if data := testkit.ReadFile(r.t, file); !slices.Contains(intact, file) {
			data[len(data)-1]++
			testkit.Must(r.t, os.WriteFile(file, data, 0o600))
		}
	}
}

func TestBackupRepairsCorruptObjects(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, source, _ *deployment, r *testRepository) {
		source.createPipeline()
		source.process(1)
		r.create(source)
		r.corruptExcept()
		source.publish("invoices", 1, 0)
		r.create(source)
		if got := r.verified(); got != 2 {
			t.Errorf("verify: got %d backups, want 2", got)
		}
	})
}

func TestBackupFailsIfTheStoreCorruptsAnUpload(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	simulate(t, func(t *testing.T, source, _ *deployment, r *testRepository) {
		source.create(admin.StreamSpec{Name: named("orders")})
		source.publish("orders", 1, 0)
		r.hook = func(string, string) error {
			r.corruptExcept()
			return nil
		}
		if _, err := r.Create(t.Context(), source, CreateOptions{}); !errors.Is(err, ErrCorrupt) {
			t.Errorf("create: got %v, want %v", err, ErrCorrupt)
		}
		if _, err := r.Create(t.Context(), source, CreateOptions{NoVerify: true}); err != nil {
			t.Errorf("create without verification: got %v, want success", err)
		}
	})
}
