package cluster

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func TestShardStateSurvivesMovesAndForcedRecovery(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.NewCluster(t)
		a, b, z := brokertest.AddMember(c, "a").Start(), brokertest.AddMember(c, "b").Start(), brokertest.AddMember(c, "z").Start()
		c.AwaitInSync()
		ctx := brokertest.Bounded(t)
		const shards = 3
		names := []string{"Durable", "Quorum"}
		for _, name := range names {
			_, _, err := a.Broker().Admin().CreateStream(ctx, admin.StreamSpec{Name: brokertest.Named(name), Durability: name, Shards: shards}, "")
			testkit.Must(t, err)
		}
		status := func(m *simcluster.Node, name string, shard int) backend.Status {
			if s := parts.Of(m.Broker()).Streams.Get(catalog.Name(brokertest.Named(name))); s != nil {
				return s.Status(shard)
			}
			return backend.Status{}
		}
		// advance checks the key of the previous step and commits another, wherever the shard is served.
		advance := func(name string, shard int, previous, key string, among ...*simcluster.Node) {
			t.Helper()
			testkit.Retry(t, fmt.Sprint(name, shard, " commits ", key), 10*time.Millisecond, func(ctx context.Context) error {
				for _, m := range among {
					if s := status(m, name, shard).Route.Local; s != nil {
						v, err := s.StateGet(ctx, previous)
						if err == nil && string(v.Value) != previous {
							t.Errorf("%s shard %d on %s lacks the key %q", name, shard, m.Name, previous)
						}
						_, commitErr := s.Commit(ctx, stream.Commit{Changes: []stream.StateChange{{Key: key, Value: []byte(key)}}})
						return errors.Join(err, commitErr)
					}
				}
				return stream.ErrNotLeader
			})
		}
		for shard := range shards {
			for _, name := range names {
				advance(name, shard, "", "first", a, b, z)
			}
		}
		testkit.Must(t, parts.Of(a.Broker()).Cluster.SetDraining(ctx, "b", true))
		testkit.Eventually(t, "the broker is drained", func() bool { return brokertest.Holdings(t, a, "b") == "" })
		for shard := range shards {
			for _, name := range names {
				advance(name, shard, "first", "moved", a, z)
			}
			testkit.Eventually(t, "the survivor has the commit", func() bool {
				_, ok := status(z, "Quorum", shard).Shard.Tables().Get(shardstate.TableCommits, "moved")
				return ok
			})
		}
		testkit.Must(t, parts.Of(z.Broker()).Cluster.Sync(ctx))
		state := parts.Of(z.Broker()).Cluster.State()
		group, _ := parts.Of(z.Broker()).Cluster.Group(state.Lookup(catalog.Name(brokertest.Named("Quorum"))).Places[0].Group)
		testkit.Must(t, group.Snapshot(ctx))
		b.Stop()
		a.Stop()
		z.Stop()

		z.Config.Cluster.Recover = &broker.Recovery{Cluster: state.Cluster(), Survivor: "z"}
		z.Start()
		for shard, p := range state.Lookup(catalog.Name(brokertest.Named("Durable"))).Places {
			advance("Quorum", shard, "moved", "recovered", z)
			if p.Owner == "z" {
				advance("Durable", shard, "moved", "recovered", z)
			}
		}
		for _, name := range names {
			testkit.Must(t, z.Broker().Admin().DeleteStream(ctx, brokertest.Named(name)))
		}
		testkit.Eventually(t, "the shards' directories are removed", func() bool {
			return len(brokertest.Glob(z, datadir.StreamsDir, "*/*/*/*/*")) == 0
		})
	})
}
