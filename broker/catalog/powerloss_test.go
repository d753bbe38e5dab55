package catalog

import (
	"bytes"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit"
)

// hookFS calls a hook before every mutating operation.
type hookFS struct {
	vfs.FS
	hook func()
}

// OpenFile calls the hook.
func (w *hookFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	w.hook()
	f, err := w.FS.OpenFile(name, flag, perm)
	return &hookFile{f, w}, err
}

// Rename calls the hook.
func (w *hookFS) Rename(a, b string) error {
	w.hook()
	return w.FS.Rename(a, b)
}

// SyncDir calls the hook.
func (w *hookFS) SyncDir(name string) error {
	w.hook()
	return w.FS.SyncDir(name)
}

type hookFile struct {
	vfs.File
	w *hookFS
}

// WriteAt calls the hook.
func (f *hookFile) WriteAt(p []byte, off int64) (int, error) {
	f.w.hook()
	return f.File.WriteAt(p, off)
}

// Datasync calls the hook.
func (f *hookFile) Datasync() error {
	f.w.hook()
	return f.File.Datasync()
}

// After a power failure at any point, the catalog has every acknowledged change. The change in progress is
// either complete or absent.
func TestPowerLoss(t *testing.T) { testPowerLoss(t, 0) }

// The catalog gets its journal during the test.
func TestPowerLossWithJournal(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	testPowerLoss(t, journalThreshold-2)
}

func testPowerLoss(t *testing.T, streams int) {
	const seed = 7
	rng := rand.New(rand.NewPCG(seed, 0))
	disk := faultfs.New(seed)
	if err := vfs.MkdirAllSync(disk, "/data", 0o755); err != nil {
		t.Fatal(err)
	}
	watch := &hookFS{FS: disk, hook: func() {}}
	cfg := testConfig(t)
	cfg.Path, cfg.FS, cfg.MaxGraves = "/data/catalog.json", watch, 2
	c := open(t, cfg)
	createMany(t, c, streams)
	cuts := 0
	check := func(when string, image *faultfs.FS, allowed ...*State) {
		t.Helper()
		cuts++
		left := cfg
		left.FS = image
		got := open(t, left).current.Load()
		if !slices.ContainsFunc(allowed, func(want *State) bool { return bytes.Equal(snapshotOf(t, got), snapshotOf(t, want)) }) {
			t.Fatalf("seed %d, %s: none of the states allowed is left (-got +want):\n%s", seed, when, cmp.Diff(got, allowed[0], equalStates))
		}
	}
	for i := range testkit.Cases(20, 40) {
		before := c.current.Load()
		var during []*faultfs.FS
		watch.hook = func() {
			for _, policy := range []faultfs.Policy{faultfs.Drop, faultfs.Keep, faultfs.Random, faultfs.Random} {
				during = append(during, disk.CrashImage(policy, rng.Uint64()))
			}
		}
		err := randomChange(c, rng, fmt.Sprint(rng.IntN(4)))
		watch.hook = func() {}
		if err != nil {
			t.Fatal(err)
		}
		after := c.current.Load()
		for n, image := range during {
			check(fmt.Sprintf("during change %d, image %d", i, n), image, before, after)
		}
		for _, policy := range []faultfs.Policy{faultfs.Drop, faultfs.Random} {
			check(fmt.Sprintf("after change %d", i), disk.CrashImage(policy, rng.Uint64()), after)
		}
	}
	if cuts < 200 {
		t.Errorf("only %d cuts", cuts)
	}
}

// randomChange creates, updates or deletes a stream, depending on whether it exists.
func randomChange(c *Catalog, rng *rand.Rand, s string) error {
	e, err := c.Get(name(s))
	if err != nil {
		_, _, err := c.Create(memory(s, 1+rng.Uint32N(3)), "")
		return err
	}
	switch rng.IntN(3) {
	case 0:
		_, err = c.Delete(name(s), e.StartOffsets())
	case 1:
		shards := e.Spec.Shards + 1
		_, err = c.Update(name(s), Change{Shards: &shards})
	default:
		_, err = c.Reserve(name(s), 0, e.Reserved[0]+1)
	}
	return err
}
