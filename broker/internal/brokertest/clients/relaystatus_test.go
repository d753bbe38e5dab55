package clients

import (
	"context"
	"errors"
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// A relay says how it is and how much it has to do, as a cluster of itself, and that there is nothing to change.
func TestRelayReportsItsStatus(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := brokertest.StartCore(t)
		relay := c.AddRelay("edge-0", []*simcluster.Node{core}, func(cfg *broker.Config) { cfg.Advertise = "edge-0.edge-brokers.shop.svc:5000" }).Start()
		at, through := core.Client(), relay.Client()
		brokertest.PublishNumbers(t, at, "s", 0, 20)
		brokertest.ReadNumbers(t, through, "s", client.Earliest(), 0, 20)
		api := parts.Of(relay.Broker()).ClusterAPI
		var self admin.ClusterBroker
		testkit.Eventually(t, "it is ready, and has delivered", func() bool {
			parts.Of(relay.Broker()).NodeInfo.Sample() // normally runs every few seconds
			st, err := api.ClusterStatus(ctx)
			if err != nil || len(st.Brokers) != 1 || st.Cluster != "" || len(st.Groups) != 0 {
				t.Fatalf("got %+v, %v", st, err)
			}
			self = st.Brokers[0]
			return self.InSync && self.Facts.Load != nil && self.Facts.Load.EgressBytes > 0
		})
		if self.Node != "edge-0" || self.Client != "edge-0.edge-brokers.shop.svc:5000" || !self.Up || !self.CanStop || self.Holds() {
			t.Errorf("got %+v", self)
		}
		if f := self.Facts; f.Clients != 1 || f.Started.IsZero() || f.UDP.Wanted == 0 || f.Disk != (admin.Disk{}) || len(f.Certificates) == 0 || f.Certificates[0].NotAfter.IsZero() {
			t.Errorf("facts %+v", self.Facts)
		}
		for name, change := range map[string]func(context.Context) error{
			"drain":    func(ctx context.Context) error { return api.SetDraining(ctx, "edge-0", true) },
			"remove":   func(ctx context.Context) error { return api.RemoveBroker(ctx, "edge-0", true) },
			"move":     func(ctx context.Context) error { return api.MoveReplica(ctx, 1, "edge-0", "b") },
			"transfer": func(ctx context.Context) error { return api.TransferLeader(ctx, 1, "") },
			"balance":  api.BalanceLeaders,
			"set":      func(ctx context.Context) error { return api.SetCluster(ctx, admin.ClusterChange{Replicas: 3}) },
		} {
			if err := change(ctx); !errors.Is(err, &admin.Error{Code: admin.CodeRefused}) {
				t.Errorf("%s: %v, want it to be refused", name, err)
			}
		}
	})
}
