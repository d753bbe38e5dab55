package manual

import (
	"context"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

var orders = client.Stream{Namespace: "default", Name: "orders"}

// withBroker runs a test in simulated time, on a broker with the Durable stream orders and the cache sessions.
func withBroker(t *testing.T, test func(ctx context.Context, t *testing.T, node *simcluster.Node)) {
	t.Helper()
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		node := simcluster.New(t, testkit.Seed(t)).AddStandalone("broker").Start()
		for _, spec := range []admin.StreamSpec{
			{Name: admin.Name{Tenant: simcluster.Tenant, Namespace: orders.Namespace, Stream: orders.Name}, Durability: "Durable"},
			admin.CacheSpec{CacheName: admin.CacheName{Tenant: simcluster.Tenant, Namespace: "default", Cache: "sessions"}}.Entry(),
		} {
			_, _, err := node.Broker().Admin().CreateStream(ctx, spec, "")
			testkit.Must(t, err)
		}
		test(ctx, t, node)
	})
}
