package cluster

import (
	"errors"
	"strings"
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func TestDeletionChecksTheRole(t *testing.T) {
	t.Parallel()
	for name, add := range map[string]func(*simcluster.Cluster, string, ...func(*broker.Config)) *simcluster.Node{
		"cluster": (*simcluster.Cluster).Add, "standalone": (*simcluster.Cluster).AddStandalone,
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				api, ctx, s := add(brokertest.NewCluster(t), "a").Start().Admin(), t.Context(), brokertest.Named("s")
				st, _, err := api.CreateStream(ctx, admin.StreamSpec{Name: s, Durability: "Durable"}, "")
				testkit.Must(t, err)
				demoted, err := api.DemoteStream(ctx, s, admin.DemoteRequest{Incarnation: st.Incarnation, Successor: strings.Repeat("a", 32)})
				testkit.Must(t, err)
				err = api.DeleteStreamIf(ctx, s, admin.StreamCondition{MirrorEpoch: &st.Mirror.Epoch})
				if !errors.Is(err, &admin.Error{Code: admin.CodeConflict}) {
					t.Fatalf("delete with the role before the demotion: got %v, want a conflict", err)
				}
				testkit.Must(t, api.DeleteStreamIf(ctx, s, admin.StreamCondition{MirrorEpoch: &demoted.Stream.Mirror.Epoch}))
			})
		})
	}
}

func TestRoleConditionWaitsForFinalization(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		n := simcluster.Start(t, 1, func(cfg *broker.Config) { cfg.Tuning.FormatVersion = 8 }).Members()[0]
		s := brokertest.Named("s")
		brokertest.CreateStream(t, n, admin.StreamSpec{Name: s})
		brokertest.WantNotFinalized(t, n.Admin().DeleteStreamIf(t.Context(), s, admin.StreamCondition{MirrorEpoch: new(uint64(0))}))
		testkit.Must(t, n.Admin().DeleteStream(t.Context(), s))
	})
}
