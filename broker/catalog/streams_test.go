package catalog

import (
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestChanges(t *testing.T) {
	c := open(t, Config{InMemory: true})
	for _, s := range []string{"deleted", "recreated", "unchanged", "updated"} {
		create(t, c, spec(s))
	}
	before := c.State()
	create(t, c, spec("created"))
	create(t, c, spec("transient"))
	for _, s := range []string{"deleted", "recreated", "transient"} {
		if _, err := c.Delete(name(s), []uint64{0}); err != nil {
			t.Fatal(err)
		}
	}
	create(t, c, spec("recreated"))
	if _, err := c.Update(name("updated"), Change{Shards: new(uint32(2))}); err != nil {
		t.Fatal(err)
	}
	snapshot, err := DecodeState("snapshot", encoded(t, c.State()))
	if err != nil {
		t.Fatal(err)
	}
	for i, after := range []*State{c.State(), snapshot} {
		t.Run(fmt.Sprint("from snapshot ", i == 1), func(t *testing.T) {
			var want []StreamChange
			for _, s := range []string{"created", "deleted", "recreated", "updated"} {
				want = append(want, StreamChange{name(s), before.Lookup(name(s)), after.Lookup(name(s))})
			}
			if diff := cmp.Diff(slices.Collect(after.Changes(before)), want, equalStates); diff != "" {
				t.Errorf("(-got +want):\n%s", diff)
			}
			if got := len(slices.Collect(after.Changes(nil))); got != 4 {
				t.Errorf("%d changes since the empty state, want 4", got)
			}
			for e := range after.All() {
				if after.ByIncarnation(e.Incarnation) != e {
					t.Errorf("%s is not found by its incarnation", e.Spec.Name)
				}
			}
			if after.ByIncarnation(before.Lookup(name("recreated")).Incarnation) != nil {
				t.Error("a deleted incarnation is still found")
			}
		})
	}
}
