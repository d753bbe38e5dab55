package broker_test

import (
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func TestDeposedLeaderHidesNoRecordFromASearchByTime(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := simcluster.Start(t, 3, simcluster.WithLongLease("n3"))
		n1, n3, s := c.Node("n1"), c.Node("n3"), streamOf("s")
		createStream(t, n1, admin.StreamSpec{Name: named("s"), Shards: 1, Durability: "Quorum"})
		c.AwaitInSync()
		ctx := bounded(t)
		st, err := n1.Admin().Stream(ctx, named("s"))
		testkit.Must(t, err)
		testkit.Must(t, n1.Admin().TransferLeader(ctx, st.Shards[0].Group, "n3", ""))
		c.AwaitInSync()
		relayed := c.AddRelay("relay", []*simcluster.Node{n3}).Start().Client()
		direct, subscriber := n3.Client(), n1.Client()
		publishNumbers(t, direct, "s", 0, 1)
		// The subscriber caches n3 as the destination of the shard's requests, but still sends subscriptions to n1.
		since := time.Now().Add(time.Second)
		for _, conn := range []*client.Client{subscriber, relayed} {
			if _, found, err := conn.OffsetForTime(ctx, s, 0, since); found || err != nil {
				t.Fatalf("before the partition: found %t, %v", found, err)
			}
		}

		c.Net.Cut("n3", "n1")
		c.Net.Cut("n3", "n2")
		time.Sleep(5 * time.Second)
		_, err = n1.Client().Publish(ctx, s, client.Message{Payload: []byte("new")})
		testkit.Must(t, err)
		sub, err := subscriber.SubscribeSince(ctx, s, since, client.SubscribeConfig{})
		testkit.Must(t, err)
		for name, conn := range map[string]*client.Client{"n3": direct, "the relay": relayed} {
			if _, found, err := conn.OffsetForTime(ctx, s, 0, since); !found && err == nil {
				t.Errorf("%s reports that no record is as new as the time", name)
			}
		}
		if e, err := sub.Next(ctx); err != nil || string(e.Payload) != "new" {
			t.Errorf("the first record is %q: %v", e.Payload, err)
		}
		c.Net.HealAll()
	})
}
