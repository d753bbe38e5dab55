package cluster

import (
	"context"
	"errors"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// startWithLongLease returns a cluster in which n3 leads the stream "s", and does not step down when it is cut off.
func startWithLongLease(t *testing.T) *simcluster.Cluster {
	t.Helper()
	c := simcluster.Start(t, 3, simcluster.WithLongLease("n3"))
	n1 := c.Node("n1")
	brokertest.CreateStream(t, n1, admin.StreamSpec{Name: brokertest.Named("s"), Shards: 1, Durability: "Quorum"})
	c.AwaitInSync()
	st, err := n1.Admin().Stream(brokertest.Bounded(t), brokertest.Named("s"))
	testkit.Must(t, err)
	testkit.Must(t, n1.Admin().TransferLeader(brokertest.Bounded(t), st.Shards[0].Group, "n3", ""))
	c.AwaitInSync()
	return c
}

func TestDeposedLeaderRejectsNoCommittedOffset(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, s := startWithLongLease(t), brokertest.StreamOf("s")
		n3 := c.Node("n3")
		clients := map[string]*client.Client{"n3": n3.Client(), "the relay": c.AddRelay("relay", []*simcluster.Node{n3}).Start().Client()}
		expectInFuture := func(offset uint64, want bool) {
			for name, conn := range clients {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				if _, err := conn.Subscribe(ctx, s, client.SubscribeConfig{Start: client.At(offset)}); errors.Is(err, client.ErrInFuture) != want {
					t.Errorf("subscribe at %d through %s: got %v, want ErrInFuture %t", offset, name, err, want)
				}
				cancel()
				ctx, cancel = context.WithTimeout(t.Context(), time.Second)
				if _, _, err := conn.Read(ctx, s, client.ReadConfig{From: offset}); errors.Is(err, client.ErrInFuture) != want {
					t.Errorf("read from %d through %s: got %v, want ErrInFuture %t", offset, name, err, want)
				}
				cancel()
			}
		}
		brokertest.PublishNumbers(t, clients["n3"], "s", 0, 1)
		expectInFuture(2, true)

		c.Net.Cut("n3", "n1")
		c.Net.Cut("n3", "n2")
		time.Sleep(5 * time.Second)
		receipt, err := c.Node("n1").Client().Publish(brokertest.Bounded(t), s, client.Message{Payload: []byte("new")})
		testkit.Must(t, err)
		expectInFuture(receipt.Offset+1, false)
		c.Net.HealAll()
	})
}

func TestDeposedLeaderHidesNoRecordFromASearchByTime(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, ctx := startWithLongLease(t), brokertest.Bounded(t)
		n1, n3, s := c.Node("n1"), c.Node("n3"), brokertest.StreamOf("s")
		relayed := c.AddRelay("relay", []*simcluster.Node{n3}).Start().Client()
		direct, subscriber := n3.Client(), n1.Client()
		brokertest.PublishNumbers(t, direct, "s", 0, 1)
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
		_, err := n1.Client().Publish(ctx, s, client.Message{Payload: []byte("new")})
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
