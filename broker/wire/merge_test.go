package wire

import (
	"slices"
	"testing"
)

func TestReplayMergeRotatesAmongEqualRanks(t *testing.T) {
	m := NewReplayMerge(ShardHistory{{From: 3, To: 4}}, RoutingModulo)
	admitted := make([]int, 4)
	for range 6 * (replayTurn + 1) {
		if shard, _ := m.Next(); m.Admit(0) {
			admitted[shard]++
		}
	}
	if want := []int{2 * replayTurn, 2 * replayTurn, 2 * replayTurn, 0}; !slices.Equal(admitted, want) {
		t.Errorf("records admitted by shard: got %v, want %v", admitted, want)
	}
}
