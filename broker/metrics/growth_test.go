package metrics

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestSmallOwnersShareOneSeries(t *testing.T) {
	got := largestOwners(map[string]int64{"a": 1, "b": 50, "c": 2, "d": 40}, 2)
	if diff := cmp.Diff(map[string]int64{"b": 50, "d": 40, OtherStreams: 3}, got); diff != "" {
		t.Errorf("largestOwners (-want +got):\n%s", diff)
	}
}
