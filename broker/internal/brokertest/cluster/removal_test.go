package cluster

import (
	"errors"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func TestOnlyADrainedBrokerIsDecommissioned(t *testing.T) {
	t.Parallel()
	for name, drains := range map[string][]bool{"never drained": nil, "drained": {true}, "undrained": {true, false}} {
		t.Run(name, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				c := simcluster.Start(t, 3, func(cfg *broker.Config) { cfg.Cluster.Groups, cfg.Cluster.Replicas, cfg.Cluster.Voters = 1, 1, 1 })
				first, idle := c.Members()[0], c.Members()[2]
				operations, want := parts.Of(first.Broker()).Cluster, false
				for _, want = range drains {
					testkit.Must(t, operations.SetDraining(t.Context(), idle.Name, want))
					time.Sleep(time.Second)
				}
				testkit.Eventually(t, "the broker is empty", func() bool { return brokertest.Holdings(t, first, idle.Name) == "" })
				testkit.Must(t, operations.Remove(t.Context(), idle.Name, true))
				testkit.Eventually(t, "the broker stops", func() bool { return idle.Err() != nil })
				err := idle.Err()
				if got := errors.As(err, new(interface{ Decommissioned() })); got != want || !errors.Is(err, cluster.ErrRemoved) {
					t.Errorf("removal: got %v with decommissioned = %t, want %v and %t", err, got, cluster.ErrRemoved, want)
				}
			})
		})
	}
}
