package broker

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/backend"
	"felix.dev/felix/broker/internal/datadir"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/shardstate"
	"felix.dev/felix/internal/testkit"
)

func TestShardStateSurvivesMovesAndForcedRecovery(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	a, b, z := c.add("a").start(), c.add("b").start(), c.add("z").start()
	c.settled(3)
	ctx, cancel := context.WithTimeout(t.Context(), 2*testWait)
	defer cancel()
	const shards = 3
	names := []string{"Durable", "Quorum"}
	for _, name := range names {
		_, _, err := a.broker.Admin().CreateStream(ctx, admin.StreamSpec{Name: named(name), Durability: name, Shards: shards}, "")
		testkit.Must(t, err)
	}
	status := func(m *memberBroker, name string, shard int) backend.Status {
		if s := m.broker.streams.Get(catalog.Name(named(name))); s != nil {
			return s.Status(shard)
		}
		return backend.Status{}
	}
	// advance checks the key of the previous step and commits another, wherever the shard is served.
	advance := func(name string, shard int, previous, key string, among ...*memberBroker) {
		t.Helper()
		testkit.Retry(t, fmt.Sprint(name, shard, " commits ", key), 10*time.Millisecond, func(ctx context.Context) error {
			for _, m := range among {
				if s := status(m, name, shard).Route.Local; s != nil {
					v, err := s.StateGet(ctx, previous)
					if err == nil && string(v.Value) != previous {
						t.Errorf("%s shard %d on %s lacks the key %q", name, shard, m.node, previous)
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
	testkit.Must(t, a.broker.member.cluster.SetDraining(ctx, "b", true))
	testkit.Eventually(t, "the broker is drained", func() bool { return c.holds(a, "b") == "" })
	for shard := range shards {
		for _, name := range names {
			advance(name, shard, "first", "moved", a, z)
		}
		testkit.Eventually(t, "the survivor has the commit", func() bool {
			_, ok := status(z, "Quorum", shard).Shard.Tables().Get(shardstate.TableCommits, "moved")
			return ok
		})
	}
	testkit.Must(t, z.broker.member.cluster.Sync(ctx))
	state := z.broker.member.cluster.State()
	group, _ := z.broker.member.cluster.Group(state.Lookup(catalog.Name(named("Quorum"))).Places[0].Group)
	testkit.Must(t, group.Snapshot(ctx))
	b.stop()
	a.stop()
	z.stop()

	z.cfg.Cluster.Recover = &Recovery{Cluster: state.Cluster(), Survivor: "z"}
	z.start()
	for shard, p := range state.Lookup(catalog.Name(named("Durable"))).Places {
		advance("Quorum", shard, "moved", "recovered", z)
		if p.Owner == "z" {
			advance("Durable", shard, "moved", "recovered", z)
		}
	}
	for _, name := range names {
		testkit.Must(t, z.broker.Admin().DeleteStream(ctx, named(name)))
	}
	testkit.Eventually(t, "the shards' directories are removed", func() bool {
		left, err := filepath.Glob(filepath.Join(z.cfg.DataDir, datadir.StreamsDir, "*", "*", "*", "*", "*"))
		return err == nil && len(left) == 0
	})
}
