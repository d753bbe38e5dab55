package cluster

import (
	"context"
	"errors"
	"slices"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/adminapi"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func TestClusterWideSubscriptions(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.NewCluster(t)
		a := brokertest.AddMember(c, "a").Start()
		ctx := brokertest.Bounded(t)
		api := a.Admin()
		b := brokertest.AddMember(c, "b").Start()
		for name, node := range map[string]string{"idle": "a", "busy": "b"} {
			st, _, err := api.CreateStream(ctx, admin.StreamSpec{Name: brokertest.Named(name), Shards: 2}, "")
			testkit.Must(t, err)
			i := slices.IndexFunc(st.Shards, func(s admin.Shard) bool { return s.Owner == node })
			if i < 0 {
				t.Fatalf("no shard is on broker %s: %+v", node, st.Shards)
			}
			_, err = a.Client().Subscribe(ctx, brokertest.StreamOf(name), client.SubscribeConfig{Shard: st.Shards[i].Shard})
			testkit.Must(t, err)
		}
		list := func(query admin.SubscriptionQuery) admin.SubscriptionList {
			t.Helper()
			l, err := api.Subscriptions(ctx, query)
			if err != nil {
				t.Fatal(err)
			}
			return l
		}
		onB := func(s admin.Subscription) bool { return s.Node == "b" }
		var all admin.SubscriptionList
		testkit.Eventually(t, "broker a lists the subscriber on b", func() bool {
			all = list(admin.SubscriptionQuery{Cluster: true})
			return slices.ContainsFunc(all.Subscriptions, onB)
		})
		remote := all.Subscriptions[slices.IndexFunc(all.Subscriptions, onB)]
		if local := list(admin.SubscriptionQuery{}); local.Total != all.Total-1 || remote.Stream != "busy" {
			t.Errorf("local list %+v, cluster list %+v", local, all)
		}
		if l := list(admin.SubscriptionQuery{Cluster: true, Limit: 1}); len(l.Subscriptions) != 1 || l.Total != all.Total {
			t.Errorf("limited list: %+v", l)
		}
		if l := list(admin.SubscriptionQuery{Cluster: true, Stream: brokertest.Named("idle")}); l.Total != 1 || l.Subscriptions[0].Node != "a" {
			t.Errorf("list of one stream: %+v", l)
		}

		notFound := &admin.Error{Code: admin.CodeNotFound}
		service := adminapi.ClusterSubscriptions{Streams: parts.Of(a.Broker()).API}
		deny := func(context.Context, []admin.Name) ([]admin.Name, error) { return nil, nil }
		if l, err := service.List(ctx, admin.SubscriptionQuery{Limit: 10}, deny); err != nil || l.Total+len(l.Subscriptions) != 0 {
			t.Errorf("list without permission: %+v, %v", l, err)
		}
		if _, err := service.End(ctx, "b", remote.ID, deny); !errors.Is(err, notFound) {
			t.Errorf("end without permission: %v", err)
		}
		if err := api.EndSubscriptionOn(ctx, "unknown", remote.ID); !errors.Is(err, notFound) {
			t.Errorf("end on an unknown broker: %v", err)
		}
		if err := api.EndSubscriptionOn(ctx, "b", remote.ID); err != nil {
			t.Fatal(err)
		}
		testkit.Eventually(t, "the subscription has ended", func() bool {
			_, err := parts.Of(b.Broker()).API.Subscription(ctx, remote.ID)
			return errors.Is(err, notFound)
		})

		b.Stop()
		if l := list(admin.SubscriptionQuery{Cluster: true}); !slices.Equal(l.MissingBrokers, []string{"b"}) || l.Total == 0 {
			t.Errorf("list with broker b down: %+v", l)
		}
	})
}
