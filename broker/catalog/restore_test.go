package catalog

import (
	"errors"
	"path/filepath"
	"slices"
	"testing"

	"felix.dev/felix/internal/testkit"
)

func TestRestoreKeepsOffsetsAndNeverLowersTombstone(t *testing.T) {
	cfg := Config{Path: filepath.Join(t.TempDir(), "catalog.json")}
	c, err := Open(cfg)
	testkit.Must(t, err)
	spec := StreamSpec{Name: Name{Tenant: "a", Namespace: "b", Stream: "c"}, Shards: 2}
	restore := CreateStream{Spec: spec, Origin: &Origin{Source: "one", ResumeOffset: 1000, FirstOffsets: []uint64{3, 0}}}
	_, _, err = c.Create(spec, "")
	testkit.Must(t, err)
	if _, _, err := c.CreateFrom(restore); !errors.Is(err, ErrExists) {
		t.Fatalf("restore over a stream with equal settings: %v", err)
	}
	const unknownEnd = 1 << 62
	_, err = c.Delete(spec.Name, []uint64{5000, unknownEnd})
	testkit.Must(t, err)

	for _, wantCreated := range []bool{true, false} {
		e, created, err := c.CreateFrom(restore)
		want := Restore{Source: "one", Pending: true, ResumeOffset: 5001}
		if err != nil || created != wantCreated || e.Restore != want || !slices.Equal(e.FirstOffsets, []uint64{3, 0}) {
			t.Fatalf("restored %+v, created %t: %v", e, created, err)
		}
		c, err = Open(cfg)
		testkit.Must(t, err)
	}
	if _, err := c.Update(spec.Name, Change{Shards: new(uint32(3))}); !errors.Is(err, errRestorePending) {
		t.Errorf("adding a shard during the restore: %v", err)
	}
	if e, err := c.Update(spec.Name, Change{FinishRestore: true}); err != nil || e.Restore.Pending {
		t.Errorf("finished %+v: %v", e.Restore, err)
	}
	_, err = c.Delete(spec.Name, []uint64{4, 0})
	testkit.Must(t, err)
	if e, _, err := c.Create(spec, ""); err != nil || e.FirstOffsets[0] <= 5000 || e.FirstOffsets[1] <= unknownEnd {
		t.Errorf("recreated at %v: %v", e.FirstOffsets, err)
	}
	if CommandVersion(restore) != 5 {
		t.Errorf("command version %d", CommandVersion(restore))
	}
}
