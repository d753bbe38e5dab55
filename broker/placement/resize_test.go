package placement

import (
	"testing"

	"felix.dev/felix/broker/catalog"
)

// Changing the replica count preserves the remaining replicas and the preferred leaders.
func TestReplicasGrowAndShrink(t *testing.T) {
	w := newTestEnv(t, catalog.Settings{}, make([]string, 5)...)
	w.settle()
	for _, want := range []int{5, 3, 1, 3} {
		before := map[uint32]catalog.Group{}
		for _, g := range w.state.Groups() {
			before[g.ID] = g
		}
		w.do(catalog.SetSettings{Settings: catalog.Settings{Replicas: want}})
		w.settle()
		checkInvariants(w)
		for _, g := range w.state.Groups() {
			had := before[g.ID]
			if g.ID == catalog.MetadataGroup {
				if len(g.Target) != 5 {
					t.Errorf("metadata: %v", g.Target)
				}
				continue
			}
			stayed := 0
			for _, n := range g.Target {
				for _, m := range had.Target {
					if n == m {
						stayed++
					}
				}
			}
			if stayed == 0 {
				t.Errorf("%d replicas: group %d was on %v and is to be on %v", want, g.ID, had.Target, g.Target)
			}
		}
		replicas, _ := w.counts()
		if spread(replicas) > 1 || spread(w.streamLeaders()) > 1 {
			t.Errorf("%d replicas: uneven: %v, leaders %v", want, replicas, w.streamLeaders())
		}
	}
}

func TestVotersGrow(t *testing.T) {
	w := newTestEnv(t, catalog.Settings{Voters: 1}, make([]string, 5)...)
	for _, want := range []int{1, 3, 5} {
		w.do(catalog.SetSettings{Settings: catalog.Settings{Voters: want}})
		w.settle()
		checkInvariants(w)
		if g, _ := w.state.Group(catalog.MetadataGroup); len(g.Target) != want || g.Target[0] != node(0) {
			t.Errorf("%d voters: %v", want, g.Target)
		}
	}
}
