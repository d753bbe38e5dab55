package sim

import (
	"context"
	"slices"
	"testing"

	"felix.dev/felix/internal/testkit"
)

// A request to join with a new volume can arrive after the broker's removal. The explorer has killed that broker, so
// placement would never settle.
func TestSettleRemovesABrokerThatRejoined(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		r := newRun(t, testkit.Seed(t))
		r.groups, r.replicas, r.voters = 1, 3, 3
		for range 4 {
			r.addBroker().Start()
		}
		r.settle()
		n := r.brokers[3]
		r.volumeLost, r.removing[n.Name] = true, true
		r.within(syncLimit, "remove "+n.Name, func(context.Context) error { return r.finishRemoval(n.Name) })
		n.ReplaceVolume()
		n.Start()
		r.awaitSync()
		n.Kill()

		r.settle()
		s, err := r.brokers[0].Admin().ClusterStatus(t.Context())
		testkit.Must(t, err)
		var got []string
		for _, b := range s.Brokers {
			got = append(got, b.Node)
		}
		if want := names(r.brokers); !slices.Equal(got, want) {
			t.Errorf("brokers after settling: got %v, want %v", got, want)
		}
	})
}
