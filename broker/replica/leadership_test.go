package replica

import (
	"testing"
	"time"

	"felix.dev/felix/internal/testkit"
)

// A transfer rejects a new leader's barrier. If the transfer then fails, no leadership notification follows.
func TestLeaderServesAfterFailedTransfer(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		b := newFixture(t, 3, nil)
		key := b.openShard(b.lead(0), 0, Opening{})
		b.nodes[1].transferEnds = time.Now().Add(time.Second)
		if r := b.lead(1).publish(key, "record"); r.Err != nil {
			t.Errorf("publish after the failed transfer: got %v, want no error", r.Err)
		}
	})
}
