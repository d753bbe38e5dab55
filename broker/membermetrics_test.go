package broker_test

import (
	"strings"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// metric returns the value of a broker's series, or 0 if it is absent. series is `name` or `name{value}`, with the
// value of its only label.
func metric(t *testing.T, b *simcluster.Node, series string) float64 {
	t.Helper()
	name, label, _ := strings.Cut(strings.TrimSuffix(series, "}"), "{")
	families, err := b.Broker().Config().Registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() != name {
			continue
		}
		for _, m := range f.GetMetric() {
			switch {
			case label != "" && m.GetLabel()[0].GetValue() != label:
			case m.Histogram != nil:
				return float64(m.Histogram.GetSampleCount())
			case m.Counter != nil:
				return m.Counter.GetValue()
			default:
				return m.Gauge.GetValue()
			}
		}
	}
	return 0
}

// Cluster metrics report leaders, proposals, forwarded publishes and the reasons for subscriber redirects.
func TestClusterMetrics(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := startCluster(t)
		all := c.Members()
		ctx := bounded(t)
		sum := func(series string) (total float64) {
			for _, b := range all {
				total += metric(t, b, series)
			}
			return total
		}
		groups := float64(dataGroups + 1)
		testkit.Eventually(t, "every group has one leader and two followers", func() bool {
			return sum("felix_group_replicas{leader}") == groups && sum("felix_group_replicas{follower}") == 2*groups &&
				sum("felix_cluster_brokers{up}") == 9 && sum("felix_groups_without_leader") == 0
		})
		if _, _, err := all[0].Broker().Admin().CreateStream(ctx, admin.StreamSpec{Name: named("s"), Durability: "Quorum"}, ""); err != nil {
			t.Fatal(err)
		}
		committed, stored := sum("felix_quorum_proposals_total{committed}"), sum("felix_quorum_store_seconds")
		for _, b := range all {
			if _, err := b.Client().Publish(ctx, streamOf("s"), client.Message{Payload: []byte("x")}); err != nil {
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
		e, err := all[0].Broker().Cluster().State().Get(named("s").CatalogName())
		if err != nil {
			t.Fatal(err)
		}
		group := e.Places[0].Group
		from, _, _ := all[0].Broker().Cluster().Leader(group)
		to := "a"
		if from == to {
			to = "b"
		}
		sub, err := c.Node(from).Client().Subscribe(ctx, streamOf("s"), client.SubscribeConfig{Start: client.Latest()})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = sub.Close() }()
		if err := all[0].Broker().Cluster().TransferLeader(ctx, group, to); err != nil {
			t.Fatal(err)
		}
		testkit.Eventually(t, "the reader was told to go elsewhere", func() bool {
			return metric(t, c.Node(from), "felix_subscriptions_ended_total{moved}")+metric(t, c.Node(from), "felix_subscriptions_ended_total{deposed}") == 1
		})
		testkit.Eventually(t, "a leadership that began is counted", func() bool { return metric(t, c.Node(to), "felix_quorum_leaderships_total") > 0 })
	})
}
