package clients

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func commitKey(key string, remove bool) client.Commit {
	return client.Commit{EntityKey: []byte(key), Changes: []client.StateChange{{Key: key, Value: []byte(key), Delete: remove}}}
}

func addShards(t *testing.T, at *simcluster.Node, name string, shards uint32) error {
	_, err := at.Admin().UpdateStream(t.Context(), brokertest.Named(name), admin.StreamChange{Shards: &shards})
	return err
}

func TestShardsAreNotAddedOverCommitState(t *testing.T) {
	eachPublishPath(t, func(t *testing.T, core, entry *simcluster.Node) {
		ctx, c := brokertest.Bounded(t), entry.Client()
		brokertest.CreateStream(t, core, admin.StreamSpec{Name: brokertest.Named("s"), Shards: 2})
		const keys = 10
		for i := range keys {
			_, err := c.Commit(ctx, brokertest.StreamOf("s"), commitKey(fmt.Sprint(i), false))
			testkit.Must(t, err)
		}
		err := addShards(t, core, "s", 3)
		if e, ok := errors.AsType[*admin.Error](err); !ok || e.Retry != admin.RetryFatal || !strings.Contains(e.Message, "commit state") {
			t.Errorf("add a shard: %v", err)
		}
		start := time.Now()
		for i := range keys {
			key := fmt.Sprint(i)
			if v, err := c.State(ctx, brokertest.StreamOf("s"), []byte(key), key); err != nil || string(v.Value) != key {
				t.Errorf("key %s: %+v, %v", key, v, err)
			}
			_, err := c.Commit(ctx, brokertest.StreamOf("s"), commitKey(key, true))
			testkit.Must(t, err)
		}
		testkit.Must(t, addShards(t, core, "s", 3)) // the state is empty again
		for i := range keys {
			_, err := c.Commit(ctx, brokertest.StreamOf("s"), commitKey(fmt.Sprint(i), false))
			testkit.Must(t, err)
		}
		if took := time.Since(start); took > 5*time.Second {
			t.Errorf("the commits were delayed by %v", took)
		}
	})
}

func TestFirstCommitRacesWithAddedShards(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.StartCluster(t)
		ctx, a := brokertest.Bounded(t), c.Node("a")
		writer := c.Dial(c.Members())
		key := "k"
		for shardOfKey(key, 2) == shardOfKey(key, 3) {
			key += "k"
		}
		for _, n := range c.Members() {
			n.Disk().SetSyncLatency(time.Millisecond)
		}
		outcomes := map[bool]int{}
		for i := range 12 {
			name := fmt.Sprint("s", i)
			brokertest.CreateStream(t, a, admin.StreamSpec{Name: brokertest.Named(name), Shards: 2, Durability: []string{"Durable", "Quorum"}[i%2]})
			_, err := writer.State(ctx, brokertest.StreamOf(name), []byte(key), key)
			testkit.Must(t, err)
			var update sync.WaitGroup
			update.Go(func() {
				time.Sleep(2 * time.Millisecond)
				outcomes[addShards(t, a, name, 3) == nil]++
			})
			time.Sleep(time.Duration(i) * 700 * time.Microsecond)
			_, err = writer.Commit(ctx, brokertest.StreamOf(name), commitKey(key, false))
			update.Wait()
			testkit.Must(t, err)
			if v, err := writer.State(ctx, brokertest.StreamOf(name), []byte(key), key); err != nil || !v.Found {
				t.Errorf("%s: %+v, %v", name, v, err)
			}
		}
		if len(outcomes) != 2 {
			t.Errorf("the update and the commit did not race: %v", outcomes)
		}
	})
}

func TestShardsAreNotAddedWhileCommitStateIsUnknown(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.StartCluster(t)
		a, z := c.Node("a"), c.Node("z")
		brokertest.CreateStream(t, a, admin.StreamSpec{Name: brokertest.Named("s"), Shards: 3})
		z.Stop()
		if e, ok := errors.AsType[*admin.Error](addShards(t, a, "s", 4)); !ok || e.Retry != admin.RetryAfter {
			t.Errorf("add a shard while an owner is down: %v", e)
		}
		z.Start()
		c.AwaitInSync()
		testkit.Must(t, addShards(t, a, "s", 4))
	})
}
