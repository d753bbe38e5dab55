package client

import (
	"slices"
	"testing"

	"felix.dev/felix/internal/testkit"
)

// A shard's reader can resume in a recreated stream after Next has received an event but before it records the offset.
func TestEventOfTheOldStreamDoesNotAdvanceARebasedPosition(t *testing.T) {
	all := &StreamSubscription{events: make(chan shardDelivery, 1), lifetime: t.Context(), positions: []shardPosition{{offset: 999}}}
	testkit.Must(t, all.deliver(Event{Offset: 999, HasOffset: true}, 0))
	all.shardConfig(&StreamConfig{}, 0).onRebased(0)
	_, err := all.Next(t.Context())
	testkit.Must(t, err)
	if got := all.Positions(); !slices.Equal(got, []uint64{0}) {
		t.Errorf("got the positions %v, want [0]", got)
	}
}
