package cluster

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// moveLog records the messages about migrated shards.
type moveLog struct {
	slog.Handler

	snapshotWarnings *atomic.Int32
}

func (moveLog) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelInfo }
func (h moveLog) WithAttrs([]slog.Attr) slog.Handler             { return h }
func (h moveLog) WithGroup(string) slog.Handler                  { return h }

func (h moveLog) Handle(_ context.Context, r slog.Record) error {
	if strings.HasPrefix(r.Message, "state snapshot") {
		h.snapshotWarnings.Add(1)
	}
	return nil
}

// A migrated shard with several segments opens without a warning and keeps its producer state. The former owner deletes
// its copy, and the shard can move back.
func TestMigratedShardAndItsOldCopy(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.NewCluster(t)
		logged := moveLog{slog.DiscardHandler, new(atomic.Int32)}
		capture := func(cfg *broker.Config) { cfg.Log = slog.New(logged) }
		from, to := brokertest.AddMember(c, "a", capture).Start(), brokertest.AddMember(c, "b", capture).Start()
		c.AwaitInSync()
		ctx := brokertest.Bounded(t)
		spec := admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Durable", Retention: admin.Retention{MaxBytes: 1 << 20, OnFull: "RejectNew"}}
		_, _, err := from.Broker().Admin().CreateStream(ctx, spec, "")
		testkit.Must(t, err)
		pub, err := c.Dial(c.Members()).NewPublisher(brokertest.StreamOf("s"), client.PublisherConfig{Idempotent: true})
		testkit.Must(t, err)
		publish := func(size int, offset uint64) {
			t.Helper()
			pending, err := pub.Publish(ctx, client.Message{Payload: bytes.Repeat([]byte("x"), size)})
			testkit.Must(t, err)
			if got, err := pending.Wait(ctx); err != nil || got.Offset != offset {
				t.Fatalf("publish: %+v, %v, want offset %d", got, err, offset)
			}
		}
		for offset := range uint64(3) {
			publish(300_000, offset)
		}
		e := &parts.Of(from.Broker()).Cluster.State().List()[0]
		if e.Places[0].Owner == to.Name {
			from, to = to, from
		}
		key := backend.Key(e, 0)
		awaitOwner := func(n *simcluster.Node) {
			t.Helper()
			testkit.Eventually(t, n.Name+" serves the shard", func() bool { return parts.Of(n.Broker()).Streams.Lookup(key).Local != nil })
		}
		moveTo := func(n *simcluster.Node, epoch uint64) {
			t.Helper()
			move := catalog.MoveShard{Name: e.Spec.Name, Incarnation: e.Incarnation, Epoch: epoch, To: n.Name}
			testkit.Eventually(t, "the move begins", func() bool {
				r, err := parts.Of(n.Broker()).Cluster.Propose(ctx, catalog.BeginMove{MoveShard: move})
				return err == nil && r.Err == nil
			})
			awaitOwner(n)
		}
		moveTo(to, e.Places[0].Epoch)
		testkit.Eventually(t, "the former owner deletes its copy", func() bool { return len(brokertest.Glob(from, datadir.StreamsDir, "*/*/s/*/0")) == 0 })
		to.Stop()
		to.Start()
		awaitOwner(to)
		publish(1, 3)
		last, _, err := parts.Of(to.Broker()).Transfers.Local.Shard(key).Segments.Records(3, 1, nil)
		testkit.Must(t, err)
		if len(last) != 1 || last[0].Sequence != 3 { // a publisher that the shard has forgotten restarts at sequence 0
			t.Errorf("batch after the move: %+v, want sequence 3", last)
		}

		moveTo(from, e.Places[0].Epoch+1)
		if k := parts.Of(from.Broker()).Transfers.Local.Shard(key); k.Oldest() != 0 || k.Mark() != 4 {
			t.Errorf("offsets after the move back: %d to %d, want 0 to 4", k.Oldest(), k.Mark())
		}
		if n := logged.snapshotWarnings.Load(); n != 0 {
			t.Errorf("%d warnings about state snapshots, want none", n)
		}
	})
}
