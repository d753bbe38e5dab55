package clients

import (
	"errors"
	"fmt"
	"testing"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func TestShardRequestsThroughOneAddressAndARelay(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newHiddenCluster(t)
		for _, b := range []*simcluster.Node{c.a, c.b, c.z} {
			testkit.Eventually(t, "shard state is enabled", func() bool { return parts.Of(b.Broker()).Cluster.AllSupport(catalog.VersionShardState) })
		}
		c.create("ledger", "Quorum", 3)
		c.create("trimmed", "Quorum", 1)
		c.lead(c.z)
		clients := []*client.Client{c.client(), c.AddRelay("relay", []*simcluster.Node{c.a}).Start().Client()}
		ctx, ledger := brokertest.Bounded(t), brokertest.StreamOf("ledger")
		versions := map[string]uint64{}
		for i, through := range clients {
			name := fmt.Sprint("log", i)
			c.create(name, "Durable", 3)
			checkConditionalWrites(t, through, brokertest.StreamOf(name))
			for j := range 4 {
				key := fmt.Sprint(i, j)
				testkit.Eventually(t, "the commit is acknowledged", func() bool { // leadership may be rebalancing
					var err error
					versions[key], err = through.Commit(ctx, ledger, client.Commit{EntityKey: []byte(key), Changes: []client.StateChange{{Key: key}}})
					return err == nil
				})
			}
		}
		var last uint64
		for range 3 {
			testkit.Eventually(t, "the publish is acknowledged", func() bool {
				receipt, err := clients[0].Publish(ctx, brokertest.StreamOf("trimmed"), client.Message{})
				last = receipt.Offset
				return err == nil
			})
		}
		c.z.Stop()
		for _, before := range []uint64{last - 1, last} { // the first also writes a generation-start record
			testkit.Eventually(t, "the trim is acknowledged", func() bool {
				_, err := clients[0].Trim(ctx, brokertest.StreamOf("trimmed"), client.Trim{Before: before})
				return err == nil
			})
		}
		brokertest.WantEnd(t, clients[0], brokertest.StreamOf("trimmed"), 0, last+1)
		for _, through := range clients {
			for key, version := range versions {
				if v, err := through.State(ctx, ledger, []byte(key), key); err != nil || !v.Found || v.Version != version {
					t.Errorf("%s: got %+v, %v; want version %d", key, v, err, version)
				}
			}
		}
		view, err := parts.Of(c.a.Broker()).API.InspectShard(&wire.ShardInspect{TenantID: simcluster.Tenant, Namespace: ledger.Namespace, Name: ledger.Name})
		if err != nil || view.Shards != 3 || view.Phase != "active" || view.Tail == nil {
			t.Errorf("inspection: %+v, %v", view, err)
		}
	})
}

func checkConditionalWrites(t *testing.T, c *client.Client, s client.Stream) {
	t.Helper()
	ctx := t.Context()
	forwarder, err := c.NewForwarder(s)
	testkit.Must(t, err)
	defer forwarder.Close()
	for shard := range uint32(3) {
		done := make(chan error, 1)
		forwarder.Send(&client.Forward{Shard: &shard, Records: wire.RecordsOf([]byte("a")), Done: func(_ uint64, err error) { done <- err }})
		testkit.Must(t, <-done)
		testkit.Must(t, c.PublishIf(ctx, s, shard, 1, []byte("b"), []byte("c")))
		err := c.PublishIf(ctx, s, shard, 1, []byte("late"))
		if e, ok := errors.AsType[*client.OffsetMismatchError](err); !ok || e.Next != 3 {
			t.Fatalf("stale condition: %v", err)
		}
		if oldest, err := c.Trim(ctx, s, client.Trim{Shard: shard, Before: 2, Headers: []byte("snapshot")}); err != nil || oldest != 2 {
			t.Fatalf("trim: %d, %v", oldest, err)
		}
		brokertest.WantEnd(t, c, s, shard, 3)
		_, err = c.Subscribe(ctx, s, client.SubscribeConfig{Shard: shard, Start: client.At(1)})
		if e, ok := errors.AsType[*client.CursorError](err); !ok || e.Available != 2 || e.TrimHeaders != "snapshot" {
			t.Fatalf("subscribe below the trim: %#v", err)
		}
	}
	for _, m := range []wire.ShardRequest{
		&wire.PublishIf{Records: wire.Records{Count: 2, Bytes: []byte{0, 0, 0, 0}}, StreamRef: refOf(s)},
		&wire.Commit{Changes: []wire.StateChange{{Op: "merge"}}, StreamRef: refOf(s)},
	} {
		_, err := c.Request(ctx, m, nil)
		if e, ok := errors.AsType[*client.Error](err); !ok || e.Code != wire.CodeInvalidRequest {
			t.Errorf("malformed %s: %v", m.MessageType(), err)
		}
	}
}

func refOf(s client.Stream) wire.StreamRef {
	return wire.StreamRef{TenantID: simcluster.Tenant, Namespace: s.Namespace, Stream: s.Name}
}
