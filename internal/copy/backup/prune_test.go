package backup

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
)

func TestPrune(t *testing.T) {
	t.Parallel()
	d, r := withOrders(t, 1, 0), openRepository(t, t.TempDir())
	for range 4 {
		d.publish("orders", 1, 0)
		r.create(d)
	}
	testkit.Must(t, d.DeleteStream(t.Context(), named("orders")))
	r.create(d)
	testkit.Must(t, os.WriteFile(filepath.Join(r.target, chunkFolder, "notes.txt"), nil, 0o600))
	for _, step := range []struct {
		name           string
		options        PruneOptions
		fail           string
		backups, files int
	}{
		{"dry run", PruneOptions{Keep: 1, DryRun: true}, "", 5, 5},
		{"all are recent", PruneOptions{Keep: 1, KeepWithin: time.Hour}, "", 5, 5},
		{"store fails midway", PruneOptions{Keep: 3}, "delete", 4, 5},
		{"repeated", PruneOptions{Keep: 3}, "", 3, 3},
		{"the newest is empty", PruneOptions{Keep: 1}, "", 2, 2},
	} {
		r.failAfter(step.fail, 1)
		_, err := r.Prune(t.Context(), step.options)
		if backups, files := r.verified(), len(r.files(chunkFolder)); (err != nil) != (step.fail != "") || backups != step.backups || files != step.files {
			t.Errorf("%s: left %d backups and %d files: %v", step.name, backups, files, err)
		}
	}
}

func TestPruneAndCreateExcludeEachOther(t *testing.T) {
	t.Parallel()
	d, r := withOrders(t, 1, 0), openRepository(t, t.TempDir())
	r.create(d)
	d.publish("orders", 50, 100<<10)
	var pruned Pruned
	var err error
	r.duringUpload(2, func() { pruned, err = r.Prune(t.Context(), PruneOptions{Keep: 1}) })
	r.create(d)
	if err != nil || !pruned.Deferred || r.verified() != 2 {
		t.Errorf("pruned %+v: %v", pruned, err)
	}

	lease := filepath.Join(r.target, leaseFolder, "killed"+pruneLeaseSuffix)
	testkit.Must(t, os.WriteFile(lease, nil, 0o600))
	if _, err := r.Create(t.Context(), d, CreateOptions{}); err == nil {
		t.Error("a backup ran during a prune")
	}
	testkit.Must(t, os.Chtimes(lease, time.Time{}, time.Now().Add(-2*leaseExpiry)))
	r.create(d)
}

func TestSuspendedCommandStopsAfterLeaseExpiry(t *testing.T) {
	t.Parallel()
	d, r := withOrders(t, 1, 0), openRepository(t, t.TempDir())
	r.create(d)
	d.publish("orders", 1, 0)
	var slept atomic.Int64
	r.Now = func() time.Time { return time.Now().Add(time.Duration(slept.Load())) }
	suspend := func() {
		slept.Add(int64(2 * leaseExpiry))
		for _, file := range r.files(leaseFolder) {
			testkit.Must(t, os.Chtimes(file, time.Time{}, time.Now().Add(-2*leaseExpiry)))
		}
	}
	r.duringUpload(1, suspend)
	if _, err := r.Create(t.Context(), d, CreateOptions{}); !errors.Is(err, errLeaseExpired) {
		t.Fatalf("suspended backup: %v", err)
	}

	// The prune finds the failed backup's chunk unused, and another backup then reuses it.
	other := openRepository(t, r.target)
	r.hook = func(op, _ string) error {
		if op == "get" {
			suspend()
			other.create(d)
		}
		return nil
	}
	if _, err := r.Prune(t.Context(), PruneOptions{Keep: 1}); other.verified() != 2 || !errors.Is(err, errLeaseExpired) {
		t.Errorf("suspended prune: %v", err)
	}
}

// tenantBroker serves a token that cannot see one stream.
type tenantBroker struct {
	Broker
	hidden admin.Name
}

func (b tenantBroker) Entries(ctx context.Context) ([]admin.Stream, error) {
	streams, err := b.Broker.Entries(ctx)
	return slices.DeleteFunc(streams, func(s admin.Stream) bool { return s.Spec.Name == b.hidden }), err
}

func (b tenantBroker) ReadLog(ctx context.Context, shard admin.ShardRef, from uint64) (admin.LogPage, error) {
	if shard.Name == b.hidden {
		return admin.LogPage{}, &admin.Error{Code: admin.CodeForbidden, Retry: admin.RetryFatal}
	}
	return b.Broker.ReadLog(ctx, shard, from)
}

func TestPruneRetainsLastCopyOfStream(t *testing.T) {
	t.Parallel()
	d, other := withOrders(t, 3, 0), withOrders(t, 4, 0)
	d.create(admin.StreamSpec{Name: named("audit")})
	d.publish("audit", 2, 0)
	for _, c := range []struct {
		name    string
		broker  Broker
		options CreateOptions
	}{
		{"other deployment", other, CreateOptions{}},
		{"excluded", d, CreateOptions{Exclude: []admin.Name{named("orders")}}},
		{"narrower token", tenantBroker{d, named("orders")}, CreateOptions{}},
	} {
		r := openRepository(t, t.TempDir())
		r.create(d)
		last := r.create(d)
		for range 2 {
			_, err := r.Create(t.Context(), c.broker, c.options)
			testkit.Must(t, err)
		}
		p, err := r.Prune(t.Context(), PruneOptions{Keep: 1})
		if err != nil || r.verified() != 2 || p.Kept[1] != last.ID || !slices.Contains(p.LastCopies[last.ID], named("orders").String()) {
			t.Errorf("%s: pruned %+v: %v", c.name, p, err)
		}
		if p, err := r.Prune(t.Context(), PruneOptions{Keep: 1, DeleteLastCopies: true}); err != nil || r.verified() != 1 {
			t.Errorf("%s: pruned %+v on request: %v", c.name, p, err)
		}
	}
}

func TestPruneExpiresDeletedStreams(t *testing.T) {
	t.Parallel()
	d, other, r := withOrders(t, 3, 0), withOrders(t, 4, 0), openRepository(t, t.TempDir())
	d.create(admin.StreamSpec{Name: named("deleted"), Durability: "Memory"})
	d.create(admin.StreamSpec{Name: named("recreated")})
	r.create(d)
	testkit.Must(t, d.DeleteStream(t.Context(), named("deleted")))
	d.recreate("recreated")
	otherID := r.create(other).ID
	r.create(d)
	newest := r.create(d).ID
	if p, err := r.Prune(t.Context(), PruneOptions{Keep: 1}); err != nil || !slices.Equal(p.Kept, []string{newest, otherID}) {
		t.Errorf("pruned %+v: %v", p, err)
	}
}

func TestPruneRetainsLastIntactCopyOfStream(t *testing.T) {
	t.Parallel()
	d, r := withOrders(t, 3, 0), openRepository(t, t.TempDir())
	intact, chunks := r.create(d), r.files(chunkFolder)
	d.publish("orders", 1, 0)
	r.create(d)
	for _, file := range r.files(chunkFolder) {
		if !slices.Contains(chunks, file) {
			testkit.Must(t, os.Remove(file))
		}
	}
	d.create(admin.StreamSpec{Name: named("audit")})
	d.publish("audit", 1, 0)
	_, err := r.Create(t.Context(), d, CreateOptions{Exclude: []admin.Name{named("orders")}})
	testkit.Must(t, err)
	if p, err := r.Prune(t.Context(), PruneOptions{Keep: 2}); err != nil || !slices.Contains(p.Kept, intact.ID) {
		t.Errorf("pruned %+v: %v", p, err)
	}
}

func TestPruneRetainsTheLastBackupThatVerifies(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	simulate(t, func(t *testing.T, source, _ *deployment, r *testRepository) {
		source.create(admin.StreamSpec{Name: named("orders")})
		var ids, intact []string
		for i := range 4 {
			r.moment()
			source.publish("orders", 1, 0)
			if ids = append(ids, r.create(source).ID); i == 1 {
				intact = r.files(chunkFolder)
			}
		}
		r.corruptExcept(intact...)
		if got, err := r.Prune(t.Context(), PruneOptions{Keep: 1, DeleteLastCopies: true}); err != nil || !slices.Equal(got.Deleted, ids[:1]) {
			t.Errorf("prune: got %+v, %v; want only %s deleted", got, err, ids[0])
		}
	})
}
