package cluster

import (
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// Cluster metrics report leaders, proposals, forwarded publishes and the reasons for subscriber redirects.
func TestClusterMetrics(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.StartCluster(t)
		all := c.Members()
		ctx := brokertest.Bounded(t)
		sum := func(series string) (total float64) {
			for _, b := range all {
				total += brokertest.Metric(t, b, series)
			}
			return total
		}
		groups := float64(brokertest.DataGroups + 1)
		testkit.Eventually(t, "every group has one leader and two followers", func() bool {
			return sum("felix_group_replicas{leader}") == groups && sum("felix_group_replicas{follower}") == 2*groups &&
				sum("felix_cluster_brokers{up}") == 9 && sum("felix_groups_without_leader") == 0
		})
		if _, _, err := all[0].Broker().Admin().CreateStream(ctx, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Quorum"}, ""); err != nil {
			t.Fatal(err)
		}
		committed, stored := sum("felix_quorum_proposals_total{committed}"), sum("felix_quorum_store_seconds")
		for _, b := range all {
			if _, err := b.Client().Publish(ctx, brokertest.StreamOf("s"), client.Message{Payload: []byte("x")}); err != nil {
				t.Fatal(err)
			}
		}
		testkit.Eventually(t, "3 proposals for 3 publishes that waited for each other", func() bool {
			return sum("felix_quorum_proposals_total{committed}")-committed >= 3
		})
		if n := sum("felix_quorum_store_seconds") - stored; n < 6 {
			t.Errorf("%v writes of entries for 3 publishes on a majority of 3", n)
		}
		if n := sum("felix_forwarded_publishes_total{written}"); n != 2 {
			t.Errorf("%v publishes were forwarded, 2 of the brokers do not lead", n)
		}
		e, err := parts.Of(all[0].Broker()).Cluster.State().Get(brokertest.Named("s").CatalogName())
		if err != nil {
			t.Fatal(err)
		}
		group := e.Places[0].Group
		from, _, _ := parts.Of(all[0].Broker()).Cluster.Leader(group)
		to := "a"
		if from == to {
			to = "b"
		}
		sub, err := c.Node(from).Client().Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.Latest()})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = sub.Close() }()
		if err := parts.Of(all[0].Broker()).Cluster.TransferLeader(ctx, group, to); err != nil {
			t.Fatal(err)
		}
		testkit.Eventually(t, "the reader was told to go elsewhere", func() bool {
			return brokertest.Metric(t, c.Node(from), "felix_subscriptions_ended_total{moved}")+brokertest.Metric(t, c.Node(from), "felix_subscriptions_ended_total{deposed}") == 1
		})
		testkit.Eventually(t, "a leadership that began is counted", func() bool { return brokertest.Metric(t, c.Node(to), "felix_quorum_leaderships_total") > 0 })
	})
}
