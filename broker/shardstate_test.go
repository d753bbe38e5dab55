package broker_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func TestShardStateSurvivesMovesAndForcedRecovery(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t)
		a, b, z := addMember(c, "a").Start(), addMember(c, "b").Start(), addMember(c, "z").Start()
		c.AwaitInSync()
		ctx := bounded(t)
		const shards = 3
		names := []string{"Durable", "Quorum"}
		for _, name := range names {
			_, _, err := a.Broker().Admin().CreateStream(ctx, admin.StreamSpec{Name: named(name), Durability: name, Shards: shards}, "")
			testkit.Must(t, err)
		}
		status := func(m *simcluster.Node, name string, shard int) backend.Status {
			if s := m.Broker().Streams().Get(catalog.Name(named(name))); s != nil {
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
		testkit.Must(t, a.Broker().Cluster().SetDraining(ctx, "b", true))
		testkit.Eventually(t, "the broker is drained", func() bool { return holdings(t, a, "b") == "" })
		for shard := range shards {
			for _, name := range names {
				advance(name, shard, "first", "moved", a, z)
			}
			testkit.Eventually(t, "the survivor has the commit", func() bool {
				_, ok := status(z, "Quorum", shard).Shard.Tables().Get(shardstate.TableCommits, "moved")
				return ok
			})
		}
		testkit.Must(t, z.Broker().Cluster().Sync(ctx))
		state := z.Broker().Cluster().State()
		group, _ := z.Broker().Cluster().Group(state.Lookup(catalog.Name(named("Quorum"))).Places[0].Group)
		testkit.Must(t, group.Snapshot(ctx))
		b.Stop()
		a.Stop()
		z.Stop()

		z.Config.Cluster.Recover = &broker.Recovery{Cluster: state.Cluster(), Survivor: "z"}
		z.Start()
		for shard, p := range state.Lookup(catalog.Name(named("Durable"))).Places {
			advance("Quorum", shard, "moved", "recovered", z)
			if p.Owner == "z" {
				advance("Durable", shard, "moved", "recovered", z)
			}
		}
		for _, name := range names {
			testkit.Must(t, z.Broker().Admin().DeleteStream(ctx, named(name)))
		}
		testkit.Eventually(t, "the shards' directories are removed", func() bool {
			return len(glob(z, datadir.StreamsDir, "*/*/*/*/*")) == 0
		})
	})
}
