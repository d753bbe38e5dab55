package adminapi

import (
	"testing"

	"felix.dev/felix/broker/catalog"
)

func TestSingleCopyWarningDependsOnClusterSize(t *testing.T) {
	for _, c := range []struct {
		durability              catalog.Durability
		brokers, replicas, want int
	}{
		{catalog.Durable, 1, 1, 0},
		{catalog.Durable, 1, 3, 1},
		{catalog.Quorum, 1, 1, 0},
		{catalog.Quorum, 3, 1, 1},
		{catalog.Postgres, 3, 1, 0},
	} {
		if got := singleCopyWarnings(&catalog.StreamSpec{Durability: c.durability}, false, c.brokers, c.replicas); len(got) != c.want {
			t.Errorf("warnings for %+v: got %q, want %d", c, got, c.want)
		}
	}
}
