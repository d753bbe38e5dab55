package mirror

import (
	"testing"

	"felix.dev/felix/internal/testkit"
)

func TestSwitchIsIncompleteWhileBothClustersAcceptWrites(t *testing.T) {
	testkit.Raced(t)
	withRegions(t, func(t *testing.T, east, west *region) {
		west.copyOnce(east)
		toWest, toEast := west.mirrorOf(east), east.mirrorOf(west)
		for range 2 {
			testkit.Must(t, toWest.Promote(t.Context(), ordersName))
			testkit.Must(t, toWest.CheckSwitched(t.Context()))
		}
		testkit.Must(t, toEast.ForcePromote(t.Context(), ordersName))
		for side, m := range map[string]*Mirror{"former source": toWest, "promoted cluster": toEast} {
			wantFailure(t, "check the switch in the "+side, m.CheckSwitched(t.Context()), "both clusters")
		}
		wantFailure(t, "promote the former source", toWest.Promote(t.Context(), ordersName), "both clusters accept writes")
		report, err := toWest.Status(t.Context())
		testkit.Must(t, err)
		if got := report.Streams[0]; got.LagRecords != 0 {
			t.Errorf("status with the same records in both clusters: got %+v, want no missing records", got)
		}
	})
}
