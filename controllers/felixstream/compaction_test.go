package felixstream

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

func TestStorageSettingsChangeOnlyIfTheSpecHasThem(t *testing.T) {
	have := desiredSpec(&v1alpha1.FelixStream{})
	have.TopicConfig = "min.insync.replicas=2"
	have.StorageCompression, have.Compaction = "zstd", admin.Compaction{Enabled: true, TombstoneLifetime: defaultTombstoneLifetime}
	optOut := admin.StreamChange{Compaction: &admin.Compaction{OptOut: true}, If: admin.StreamCondition{Compaction: &have.Compaction}}
	hashes := map[string]string{}
	for name, tt := range map[string]struct {
		spec v1alpha1.FelixStreamSpec
		want admin.StreamChange
	}{
		"unset":          {},
		"equal":          {spec: v1alpha1.FelixStreamSpec{StorageCompression: "Zstd", Compaction: &v1alpha1.Compaction{Enabled: true}}},
		"no compression": {spec: v1alpha1.FelixStreamSpec{StorageCompression: "None"}, want: admin.StreamChange{StorageCompression: new("none")}},
		"no compaction":  {spec: v1alpha1.FelixStreamSpec{Compaction: &v1alpha1.Compaction{}}, want: optOut},
		"more shards":    {spec: v1alpha1.FelixStreamSpec{Shards: 2}, want: admin.StreamChange{Shards: new(uint32(2))}},
	} {
		s := &v1alpha1.FelixStream{Spec: tt.spec}
		want, unresolvable := targetSpec(s, have)
		got, _ := diffSpec(want, have)
		if diff := cmp.Diff(got, tt.want); diff != "" || unresolvable != "" {
			t.Errorf("%s: got problem %q, want none; change (-got +want):\n%s", name, unresolvable, diff)
		}
		if other, ok := hashes[appliedHash(s)]; ok {
			t.Errorf("%s: got the applied hash of %q, want its own", name, other)
		}
		hashes[appliedHash(s)] = name
	}
}

func TestCompactionOptOutIsNotDrift(t *testing.T) {
	s := &v1alpha1.FelixStream{Spec: v1alpha1.FelixStreamSpec{Compaction: &v1alpha1.Compaction{}}}
	have := desiredSpec(s)
	have.Compaction.OptOut = true
	want, _ := targetSpec(s, have)
	if _, diffs := diffSpec(want, have); len(diffs) != 0 {
		t.Errorf("compare with a stream that opted out: got %q, want no difference", diffs)
	}
}

func TestDisabledCompactionOptsOutAlthoughCompactionIsOff(t *testing.T) {
	s := &v1alpha1.FelixStream{Spec: v1alpha1.FelixStreamSpec{Compaction: &v1alpha1.Compaction{}}}
	got := decideUpdate(&snapshot{stream: s, actual: &admin.Stream{Spec: desiredSpec(&v1alpha1.FelixStream{})}}, decision{}).change
	if got.Compaction == nil || !got.Compaction.OptOut || got.If.Compaction == nil {
		t.Errorf("update: got %+v if %+v, want a conditional opt-out", got.Compaction, got.If.Compaction)
	}
}
