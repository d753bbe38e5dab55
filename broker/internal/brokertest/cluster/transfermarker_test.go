package cluster

import (
	"fmt"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// A broker that has transferred a Durable shard rejects its publishes even after a restart, because the destination may
// become the owner at any time and would lack them. It accepts them again if the move is canceled.
func TestShardTransferIsPersistent(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.StartCluster(t)
		brokers := c.Members()
		ctx := brokertest.Bounded(t)
		if _, _, err := brokers[0].Broker().Admin().CreateStream(ctx, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Durable"}, ""); err != nil {
			t.Fatal(err)
		}
		if _, err := brokers[0].Client().Publish(ctx, brokertest.StreamOf("s"), client.Message{Payload: []byte("one")}); err != nil {
			t.Fatal(err)
		}
		entry := func(b *simcluster.Node) *catalog.Entry {
			for _, e := range parts.Of(b.Broker()).Cluster.State().List() {
				return &e
			}
			t.Fatal("no stream")
			return nil
		}
		var owner, to *simcluster.Node
		e := entry(brokers[0])
		for _, b := range brokers {
			if b.Name == e.Places[0].Owner {
				owner = b
			} else {
				to = b
			}
		}
		to.Stop() // so that it cannot complete the move
		move := catalog.MoveShard{Name: e.Spec.Name, Incarnation: e.Incarnation, Epoch: e.Places[0].Epoch, To: to.Name}
		propose := func(cmd catalog.Command) {
			t.Helper()
			testkit.Eventually(t, fmt.Sprintf("%T", cmd), func() bool {
				r, err := parts.Of(owner.Broker()).Cluster.Propose(ctx, cmd)
				return err == nil && r.Err == nil
			})
		}
		propose(catalog.BeginMove{MoveShard: move})
		k := backend.Key(e, 0)
		transfers := parts.Of(owner.Broker()).Transfers
		if err := transfers.Sync(ctx); err != nil {
			t.Fatal(err)
		}
		if err := transfers.Local.Fence(ctx, k, to.Name); err != nil {
			t.Fatal(err)
		}
		owner.Stop()
		owner.Start()
		testkit.Eventually(t, "the shard is open again", func() bool { return parts.Of(owner.Broker()).Transfers.Local.Shard(k) != nil })
		if entry(owner).Places[0].Moving == to.Name { // the cluster may already have canceled the move
			if at := parts.Of(owner.Broker()).Streams.Lookup(k); at.Local != nil {
				t.Errorf("it serves a shard that it has handed over: %+v", at)
			}
			o := parts.Of(owner.Broker()).Transfers.Local.Shard(k)
			if o.Mark() != 1 || o.Segments.Next() != 1 {
				t.Errorf("what is to be copied ends at %d, %d", o.Mark(), o.Segments.Next())
			}
		} else {
			t.Log("the move was called off")
		}
		propose(catalog.CancelMove{MoveShard: move})
		testkit.Eventually(t, "it is served again", func() bool { return parts.Of(owner.Broker()).Streams.Lookup(k).Local != nil })
		if got, err := owner.Client().Publish(ctx, brokertest.StreamOf("s"), client.Message{Payload: []byte("two")}); err != nil || got.Offset != 1 {
			t.Errorf("publish: %+v, %v", got, err)
		}
	})
}

// A broker that a Durable shard returns to may still have unacknowledged records at offsets that were since reassigned.
// The transferred records are not appended after those.
func TestShardTransferReplacesStaleRecords(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.NewCluster(t)
		brokers := []*simcluster.Node{brokertest.AddMember(c, "a").Start(), brokertest.AddMember(c, "b").Start()}
		c.AwaitInSync()
		ctx := brokertest.Bounded(t)
		if _, _, err := brokers[0].Broker().Admin().CreateStream(ctx, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Durable"}, ""); err != nil {
			t.Fatal(err)
		}
		for i := range 3 {
			if _, err := brokers[0].Client().Publish(ctx, brokertest.StreamOf("s"), client.Message{Payload: fmt.Append(nil, i)}); err != nil {
				t.Fatal(err)
			}
		}
		e := &parts.Of(brokers[0].Broker()).Cluster.State().List()[0]
		owner, to := brokers[0], brokers[1]
		if e.Places[0].Owner == to.Name {
			owner, to = to, owner
		}
		cfg, err := parts.Of(to.Broker()).Env.LogConfig(e, 0)
		if err != nil {
			t.Fatal(err)
		}
		cfg.FS, cfg.Fsync = to.Disk(), seglog.FsyncManual
		left, _, err := seglog.Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		region := wire.AppendRecord(nil, []byte("never acknowledged"))
		for i := range uint64(2) {
			frame := append(wire.BeginOffsetFrame(nil, i, 1, len(region)), region...)
			if err := left.Append([]seglog.Record{{Kind: seglog.KindEvents, Base: i, Count: 1, TimeMicros: 1, Frame: frame}}); err != nil {
				t.Fatal(err)
			}
		}
		if err := left.Close(); err != nil {
			t.Fatal(err)
		}
		move := catalog.MoveShard{Name: e.Spec.Name, Incarnation: e.Incarnation, Epoch: e.Places[0].Epoch, To: to.Name}
		if r, err := parts.Of(owner.Broker()).Cluster.Propose(ctx, catalog.BeginMove{MoveShard: move}); err != nil || r.Err != nil {
			t.Fatal(err, r.Err)
		}
		k := backend.Key(e, 0)
		testkit.Eventually(t, "the shard is served where it was moved to", func() bool { return parts.Of(to.Broker()).Streams.Lookup(k).Local != nil })
		sub, err := to.Client().Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.Earliest()})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = sub.Close() }()
		for i := range 3 {
			if got, err := sub.Next(ctx); err != nil || string(got.Payload) != fmt.Sprint(i) || got.Offset != uint64(i) {
				t.Errorf("record %d: %q at %d, %v", i, got.Payload, got.Offset, err)
			}
		}
	})
}
