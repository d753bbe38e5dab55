//go:build chaos

package chaos

import (
	"testing"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/chaoskit"
)

// TestLifecycle runs every operation against every durability except Postgres in every mode, with clients running.
func TestLifecycle(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"standalone", "cluster", "relay"} {
		for _, op := range chaoskit.Operations {
			if op.ClusterOnly && mode == "standalone" {
				continue
			}
			t.Run(mode+"/"+op.Name, func(t *testing.T) {
				t.Parallel()
				testkit.Simulate(t, func(t *testing.T) {
					if mode == "standalone" {
						c := chaoskit.NewSimulation(t, testkit.Rand(t))
						c.Members = []chaoskit.Member{wrap(c, c.Sim.AddStandalone("n1", chaoskit.SmallLimits))}
						c.StartAll()
						c.RunOperation(&op, "Memory", "Durable")
						return
					}
					c := startSimulated(t, chaoskit.LifecycleBrokers, testkit.Rand(t))
					if mode == "relay" {
						c.Relay = startRelays(c, 1)[0]
					}
					c.RunOperation(&op, "Memory", "Durable", "Quorum")
				})
			})
		}
	}
}
