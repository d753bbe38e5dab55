package storage

import (
	"path/filepath"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// A starting broker responds to its peers before it has loaded its streams, so it cannot tell which of them have groups.
func TestGroupListCountsTheShardsOfAStartingBroker(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, ctx := simcluster.Start(t, 3), t.Context()
		asked := c.Nodes()[0]
		brokertest.CreateStream(t, asked, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Durable"})
		brokertest.PublishNumbers(t, asked.Client(), "s", 0, 1)
		brokertest.PollFor(t, asked.Client().Group(brokertest.StreamOf("s"), "g"), 0)
		st, err := asked.Admin().Stream(ctx, brokertest.Named("s"))
		testkit.Must(t, err)
		owner := c.Node(st.Shards[0].Owner)
		if owner == asked {
			asked = c.Nodes()[1]
		}

		owner.Kill()
		_, release := owner.Disk().Hold(faultfs.OpReadDir, func(name string) bool { return filepath.Base(name) == "streams" })
		defer release()
		owner.Spawn()
		time.Sleep(10 * time.Second)
		got, err := asked.Admin().ConsumerGroups(ctx, admin.ConsumerGroupQuery{})
		if err != nil || got.MissingShards != 1 {
			t.Errorf("list the groups while the owner starts: got %+v and error %v, want 1 missing shard", got, err)
		}
	})
}
