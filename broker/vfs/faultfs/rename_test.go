package faultfs

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/vfs"
)

func TestRenameBetweenDirectoriesIsAtomic(t *testing.T) {
	const before, after = "[f] []", "[] [f]"
	for _, c := range []struct {
		name, synced string
		want         map[string]bool
	}{
		{"no sync", "/", map[string]bool{before: true, after: true}},
		{"source synced", "/a", map[string]bool{after: true}},
		{"target synced", "/b", map[string]bool{after: true}},
	} {
		t.Run(c.name, func(t *testing.T) {
			original := New(1)
			must(t, vfs.MkdirAllSync(original, "/a", 0o700))
			must(t, vfs.MkdirAllSync(original, "/b", 0o700))
			must(t, vfs.WriteFileAtomic(original, "/a/f", []byte("x"), 0o600))
			must(t, original.Rename("/a/f", "/b/f"))
			for name, f := range map[string]*FS{"original": original, "clone": original.Clone(1)} {
				must(t, f.SyncDir(c.synced))
				got := map[string]bool{}
				for seed := range uint64(50) {
					image := f.CrashImage(Random, seed)
					got[names(t, image, "/a")+" "+names(t, image, "/b")] = true
				}
				if diff := cmp.Diff(c.want, got); diff != "" {
					t.Errorf("list both directories of the %s after power losses (-want +got):\n%s", name, diff)
				}
			}
		})
	}
}
