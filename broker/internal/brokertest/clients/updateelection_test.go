package clients

import (
	"errors"
	"slices"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/internal/testkit"
)

func TestUpdateWaitsForAMetadataElection(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, fault := range []string{"killed", "isolated"} {
		t.Run(fault, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				c := newHiddenCluster(t, func(cfg *broker.Config) { cfg.Cluster.Groups = 1 })
				c.create("s", "Quorum", 1)
				leader, _, _ := parts.Of(c.a.Broker()).Cluster.Leader(0)
				others := slices.DeleteFunc([]string{"a", "b", "z"}, func(name string) bool { return name == leader })
				if fault == "killed" {
					c.Node(leader).Kill()
				} else {
					c.Net.Cut(leader, others[0])
					c.Net.Cut(leader, others[1])
				}
				api, want := c.Node(others[0]).Broker().Admin(), admin.Retention{MaxAge: admin.Duration(time.Hour)}
				st, err := api.UpdateStream(brokertest.Bounded(t), brokertest.Named("s"), admin.StreamChange{Retention: &want})
				if got := st.Spec.Retention.MaxAge; err != nil || got != want.MaxAge {
					t.Errorf("update during the election: got %v, %v; want %v", got, err, want.MaxAge)
				}

				c.Node(others[1]).Kill()
				_, err = api.UpdateStream(brokertest.Bounded(t), brokertest.Named("s"), admin.StreamChange{Retention: &admin.Retention{}})
				if e, ok := errors.AsType[*admin.Error](err); !ok || e.Retry != admin.RetryAfter {
					t.Errorf("update without a majority: got %v, want an error with %s", err, admin.RetryAfter)
				}
			})
		})
	}
}
