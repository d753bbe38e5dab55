package cluster

import (
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/internal/testkit"
)

func TestDefaultDurabilityAndReplicationWarnings(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.NewCluster(t)
		brokertest.AddMember(c, "plain").Start()
		brokertest.AddMember(c, "quorum", func(cfg *broker.Config) { cfg.Cluster.DefaultDurability = "Quorum" }).Start()
		third := brokertest.AddMember(c, "third", func(cfg *broker.Config) { cfg.Cluster.DefaultDurability = "Memory" })
		if err := third.TryStart(time.Minute); err == nil || !strings.Contains(err.Error(), "must be Durable or Quorum") {
			t.Fatalf("start with the default Memory: got %v, want the valid values", err)
		}
		third.Config.Cluster.DefaultDurability = ""
		third.Start()
		c.AwaitInSync()
		for _, tt := range []struct{ node, name, requested, want, warning string }{
			{"plain", "a", "", "Durable", "is not replicated: durability defaults to Durable"},
			{"quorum", "b", "", "Quorum", ""},
			{"quorum", "c", "Durable", "Durable", "is not replicated: durability Durable"},
			{"quorum", "a", "", "Durable", ""}, // exists already
			{"plain", "d", "Memory", "Memory", ""},
		} {
			check := func(kind string, st admin.Stream, err error) {
				got := strings.Join(st.Warnings, "; ")
				if err != nil || st.Spec.Durability != tt.want || (got == "") != (tt.warning == "") || got != "" && !strings.Contains(got, kind+" "+tt.warning) {
					t.Errorf("create a %s: got %s, warnings %q and %v, want %+v", kind, st.Spec.Durability, got, err, tt)
				}
			}
			api, name := c.Node(tt.node).Admin(), brokertest.Named(tt.name)
			st, _, err := api.CreateStream(t.Context(), admin.StreamSpec{Name: name, Durability: tt.requested}, "")
			check("stream", st, err)
			if tt.requested != "Memory" {
				spec := admin.CacheSpec{CacheName: admin.CacheName{Tenant: name.Tenant, Cache: tt.name}, Durability: tt.requested}
				cache, _, err := api.CreateCache(t.Context(), spec, "")
				check("cache", cache.Entry(), err)
			}
		}
	})
}
