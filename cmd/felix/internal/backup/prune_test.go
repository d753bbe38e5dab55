package backup

import (
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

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

	lease := filepath.Join(r.target, leaseFolder, "killed"+pruneLease)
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
