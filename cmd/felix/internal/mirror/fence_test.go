package mirror

import (
	"slices"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
)

func TestUnreachableSourceCountsAsUnfenced(t *testing.T) {
	withRegions(t, func(t *testing.T, east, west *region) {
		west.copyOnce(east)
		east.Kill()
		m := west.mirrorOf(east)
		testkit.Must(t, m.ForcePromote(t.Context(), ordersName))
		if got := m.Unfenced(t.Context()); !slices.Equal(got, []admin.Name{ordersName}) {
			t.Errorf("Unfenced while the source is down: got %v, want %v", got, ordersName)
		}
		east.Start()
		testkit.Must(t, m.Fence(t.Context(), ordersName))
		if got := m.Unfenced(t.Context()); len(got) > 0 {
			t.Errorf("Unfenced after the fence: got %v, want none", got)
		}
	})
}

func TestFencedSourceWithoutALogFailsBackWithoutResync(t *testing.T) {
	withRegions(t, func(t *testing.T, east, west *region) {
		ticks, m := nameOf("ticks"), west.mirrorOf(east)
		east.create(admin.StreamSpec{Name: ticks, Durability: "Memory"})
		testkit.Must(t, m.Resync(t.Context(), ticks))
		testkit.Must(t, m.ForcePromote(t.Context(), ticks))
		testkit.Must(t, m.Fence(t.Context(), ticks))
		testkit.Must(t, east.mirrorOf(west).Promote(t.Context(), ticks))
		p, err := m.describePair(t.Context(), ticks)
		testkit.Must(t, err)
		if v := decide(p); p.src.Mirror.Standby || !v.copies {
			t.Errorf("fail back: got source %+v and %+v, want a writable source that is copied", p.src.Mirror, v)
		}
	})
}

func TestResyncRefusesToDeleteAPostgresStream(t *testing.T) {
	spec := admin.StreamSpec{Durability: "Postgres"}
	source := &admin.Stream{Incarnation: "a", Spec: spec}
	standby := &admin.Stream{Incarnation: "b", Spec: spec, Mirror: admin.Mirror{Standby: true, Peer: "a"}}
	wantFailure(t, "resync", checkResync(pair{source, standby}), "cannot be recreated")
	testkit.Must(t, checkResync(pair{src: source}))
}
