package relay

import (
	"testing"
	"time"
)

func TestLowerShardCountIsToleratedOnlyAfterGrowth(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	for name, c := range map[string]struct {
		grown *time.Time
		count uint32
		want  bool
	}{
		"just grown":  {&now, 2, true},
		"never grown": {nil, 2, false},
		"grace ended": {new(now.Add(-growthGrace)), 2, false},
		"deleted":     {&now, 0, false},
		"current":     {&now, 4, false},
	} {
		var s Stream
		s.shardList.Store(new(make([]*shard, 4)))
		s.grownAt.Store(c.grown)
		if got := s.predatesGrowth(c.count, s.Routing, now); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
