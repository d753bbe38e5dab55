package felixstream

import (
	"testing"
	"time"

	"felix.dev/felix/api/v1alpha1"
)

// The result does not depend on the order of the FelixStreams.
func TestOldestStreamOwnsName(t *testing.T) {
	old, young := newStream(withObjectName("old", time.Hour)), newStream(withObjectName("young", time.Minute))
	twin := newStream(withObjectName("twin", time.Hour))
	for _, tc := range []struct {
		name    string
		streams []*v1alpha1.FelixStream
		owner   string
		want    string
	}{
		{"alone", []*v1alpha1.FelixStream{young}, "", "young"},
		{"the older one", []*v1alpha1.FelixStream{young, old}, "", "old"},
		{"the older one, though the younger one is in the catalog", []*v1alpha1.FelixStream{young, old}, "young", "old"},
		{"of one second", []*v1alpha1.FelixStream{twin, old, young}, "", "old"},
		{"of one second, and one is in the catalog", []*v1alpha1.FelixStream{old, young, twin}, "twin", "twin"},
	} {
		var forth, back []v1alpha1.FelixStream
		for _, s := range tc.streams {
			forth = append(forth, *s)
			back = append([]v1alpha1.FelixStream{*s}, back...)
		}
		for _, streams := range [][]v1alpha1.FelixStream{forth, back} {
			if got := nameWinner(streams, tc.owner); got.Name != tc.want {
				t.Errorf("%s: got %s, want %s", tc.name, got.Name, tc.want)
			}
		}
	}
	if nameWinner(nil, "") != nil {
		t.Error("of nobody somebody is first")
	}
}
