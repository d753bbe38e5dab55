package groups

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/internal/base/codec"
	"felix.dev/felix/internal/format/groupformat"
)

func FuzzRestoreUpgradesLikeTheBroker(f *testing.F) {
	golden := goldenGroup().encodeV1()
	f.Add(golden.progress, golden.deadLetters)
	f.Add(codec.AppendUvarints(nil, 1, 900, 0, 600, 250, 600, uint64(reserved), 1, 5, 0, 7, 8, 0), []byte{}) // a run across four pages
	f.Fuzz(func(t *testing.T, progress, dead []byte) {
		g := group{exists: true}
		g.createdShards = 3
		later := groupformat.ParseHeader(g.encode(0))
		groupformat.Upgrade(progress, dead, later) // must not panic
		if len(progress) == 0 || g.decodeV1(encodedV1{progress, dead}) != nil {
			return
		}
		stored, pages := g.encodeV1(), make(map[uint64][]byte)
		for i := range g.pages {
			pages[g.pages[i].first] = appendPage(nil, &g.pages[i])
		}
		got := groupformat.Upgrade(stored.progress, stored.deadLetters, later)
		if diff := cmp.Diff([]any{g.encode(g.cursor()), pages, g.dead.legacy}, []any{got.Header.Encode(), got.Pages, got.DeadLetters}); diff != "" {
			t.Errorf("upgrade (-broker +restore):\n%s", diff)
		}
	})
}
