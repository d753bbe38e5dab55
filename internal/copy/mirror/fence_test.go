package mirror

import (
	"slices"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/format/mirrorstatus"
	"felix.dev/felix/internal/testkit"
)

func TestUnreachableSourceCountsAsUnfenced(t *testing.T) {
	testkit.Raced(t)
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
	testkit.Raced(t)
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

// demoteAfterForcedPromotion delivers the demotion of an abandoned planned promotion late.
func demoteAfterForcedPromotion(t *testing.T, east, west *region) {
	t.Helper()
	m := west.mirrorOf(east)
	p, err := m.describePair(t.Context(), ordersName)
	testkit.Must(t, err)
	testkit.Must(t, m.ForcePromote(t.Context(), ordersName))
	west.publish("new")
	_, err = east.api.DemoteStream(t.Context(), ordersName, admin.DemoteRequest{Incarnation: p.src.Incarnation, Epoch: p.src.Mirror.Epoch, Successor: p.dst.Incarnation})
	testkit.Must(t, err)
}

func TestLateDemotionLetsACompletelyCopiedSourceFollow(t *testing.T) {
	withRegions(t, func(t *testing.T, east, west *region) {
		west.copyOnce(east)
		demoteAfterForcedPromotion(t, east, west)
		east.copyOnce(west)
	})
}

func TestLateDemotionRetainsRecordsThatWereNotCopied(t *testing.T) {
	testkit.Raced(t)
	for _, missing := range []int{1, 2, 50} {
		withRegions(t, func(t *testing.T, east, west *region) {
			west.copyOnce(east)
			east.publish(slices.Repeat([]string{"not copied"}, missing)...)
			want, err := east.records(t.Context())
			testkit.Must(t, err)
			demoteAfterForcedPromotion(t, east, west)
			east.follow(west).await(mirrorstatus.Stopped, "diverged")
			if got, err := east.records(t.Context()); !slices.Equal(got, want) {
				t.Errorf("records of the source: got %v, %v, want %v", got, err, want)
			}
		})
	}
}

func TestResyncRefusesToDeleteAPostgresStream(t *testing.T) {
	spec := admin.StreamSpec{Durability: "Postgres"}
	source := &admin.Stream{Incarnation: "a", Spec: spec}
	standby := &admin.Stream{Incarnation: "b", Spec: spec, Mirror: admin.Mirror{Standby: true, Peer: "a"}}
	wantFailure(t, "resync", checkResync(pair{source, standby}), "cannot be recreated")
	testkit.Must(t, checkResync(pair{src: source}))
}
