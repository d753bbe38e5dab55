package sim

import (
	"context"
	"errors"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func TestRelayDeniesAShardOnlyIfUpstreamDoes(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := simcluster.Start(t, 3)
		n1 := c.Node("n1").Admin()
		_, _, err := n1.CreateStream(t.Context(), admin.StreamSpec{Name: adminName("s"), Durability: "Quorum"}, "")
		testkit.Must(t, err)
		edge := c.AddRelay("relay", c.Members()[2:]).Start().Client()
		_, err = edge.Subscribe(t.Context(), clientName("s"), client.SubscribeConfig{Shard: 1})
		if e, ok := errors.AsType[*client.Error](err); !ok || e.Reason != wire.ReasonUnknownShard {
			t.Fatalf("subscribe to a missing shard: got %v, want %s", err, wire.ReasonUnknownShard)
		}

		for _, other := range []string{"n1", "n2"} {
			c.Net.CutOneWay("n3", other)
			c.Net.CutOneWay(other, "n3")
		}
		testkit.Retry(t, "add a shard", retryPause, func(ctx context.Context) error {
			_, err := n1.UpdateStream(ctx, adminName("s"), admin.StreamChange{Shards: new(uint32(2))})
			return err
		})
		if _, err = edge.Subscribe(t.Context(), clientName("s"), client.SubscribeConfig{Shard: 1}); err != nil && !errors.Is(err, client.ErrRetryable) {
			t.Errorf("subscribe to the added shard: got %v, want success or a retryable error", err)
		}
	})
}
