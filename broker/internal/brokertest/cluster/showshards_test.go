package cluster

import (
	"fmt"
	"strings"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// Every broker reports a stream's status, including shards that others serve. If those are unreachable, it reports the
// shards as unknown, not as empty.
func TestEveryBrokerShowsTheSameStream(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.NewCluster(t)
		a := brokertest.AddMember(c, "a").Start()
		b := brokertest.AddMember(c, "b").Start()
		ctx := brokertest.Bounded(t)
		p := a.Client()
		for _, durability := range []string{"Durable", "Memory", "Quorum"} {
			name := "s-" + strings.ToLower(durability)
			if _, _, err := a.Broker().Admin().CreateStream(ctx, admin.StreamSpec{Name: brokertest.Named(name), Durability: durability, Shards: 2}, ""); err != nil {
				t.Fatal(err)
			}
			for i := range 10 {
				if _, err := p.Publish(ctx, brokertest.StreamOf(name), client.Message{Key: fmt.Append(nil, i), Payload: []byte("x")}); err != nil {
					t.Fatal(err)
				}
			}
			for _, at := range []*simcluster.Node{a, b} {
				testkit.Eventually(t, at.Name+" shows "+name, func() bool {
					st, err := at.Broker().Admin().Stream(ctx, brokertest.Named(name))
					if err != nil {
						return false
					}
					records := uint64(0)
					for _, k := range st.Shards {
						records += k.NextOffset - k.OldestOffset
						if k.Error != "" {
							t.Logf("%s: %s (%s)", at.Name, k.Error, k.Detail)
						}
					}
					return records == 10
				})
			}
		}
		before, err := a.Broker().Admin().Stream(ctx, brokertest.Named("s-memory"))
		if err != nil {
			t.Fatal(err)
		}
		b.Stop()
		after, err := a.Broker().Admin().Stream(ctx, brokertest.Named("s-memory"))
		if err != nil {
			t.Fatal(err)
		}
		for i, k := range after.Shards {
			if known := k.Error == ""; known != (before.Shards[i].Owner == "a") {
				t.Errorf("shard %d of broker %s: %q", i, before.Shards[i].Owner, k.Error)
			}
		}
	})
}

func TestChangesReturnTheStatusOfAllShards(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		a := brokertest.StartCluster(t).Node("a")
		ctx, api, c := brokertest.Bounded(t), a.Admin(), a.Client()
		stream := admin.StreamSpec{Name: brokertest.Named("s"), Shards: 3}
		cache := admin.CacheSpec{CacheName: admin.CacheName{Tenant: simcluster.Tenant, Namespace: "default", Cache: "c"}, Shards: 3}
		brokertest.CreateStream(t, a, stream)
		_, _, err := api.CreateCache(ctx, cache, "")
		testkit.Must(t, err)
		const count = 20
		for i := range count {
			_, err := c.Publish(ctx, brokertest.StreamOf("s"), client.Message{Key: fmt.Append(nil, i)})
			testkit.Must(t, err)
			_, err = c.Cache("default", "c").Put(ctx, fmt.Sprint(i), nil, 0)
			testkit.Must(t, err)
		}
		check := func(what string, shards []admin.Shard, err error) {
			t.Helper()
			records := uint64(0)
			for _, k := range shards {
				if records += k.NextOffset; k.Error != "" || len(k.InSync) != 1 {
					t.Errorf("%s: %+v", what, k)
				}
			}
			if err != nil || records != count {
				t.Errorf("%s: %d records, %v", what, records, err)
			}
		}
		s, _, err := api.CreateStream(ctx, stream, "")
		check("create the stream again", s.Shards, err)
		s, err = api.UpdateStream(ctx, stream.Name, admin.StreamChange{Shards: new(uint32(6))})
		check("update the stream", s.Shards, err)
		k, err := api.UpdateCache(ctx, cache.CacheName, admin.CacheChange{Limits: &admin.CacheLimits{MaxBytes: 1 << 20}})
		check("update the cache", k.Shards, err)
	})
}
