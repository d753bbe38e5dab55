package cluster

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
	"felix.dev/felix/internal/testkit/simnet"
)

func TestPlainPublisherSurvivesLeaderStop(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.StartCluster(t)
		brokers := c.Members()
		brokertest.CreateStream(t, brokers[0], admin.StreamSpec{Name: brokertest.Named("orders"), Shards: 1, Durability: "Quorum"})
		ctx := brokertest.Bounded(t)
		observer := brokers[0].Client()
		var leader *simcluster.Node
		testkit.Eventually(t, "a leader", func() bool {
			owners, _ := observer.ShardOwners(ctx, brokertest.StreamOf("orders")) // an error leaves it empty
			for _, b := range brokers {
				if len(owners) == 1 && owners[0].Addr == b.Config.Listen {
					leader = b
				}
			}
			return leader != nil
		})
		conn := c.Dial(append([]*simcluster.Node{leader}, brokers...))
		p, err := conn.NewPublisher(brokertest.StreamOf("orders"), client.PublisherConfig{MaxBatchRecords: 2, MaxInflight: 16})
		testkit.Must(t, err)
		var stopping sync.WaitGroup
		defer stopping.Wait()
		var stopped atomic.Bool
		sent := 0
		for ; !stopped.Load(); sent++ {
			if sent == 100 {
				stopping.Go(func() {
					defer stopped.Store(true)
					leader.Stop()
				})
			}
			_, err := p.Publish(ctx, client.Message{Payload: fmt.Append(nil, sent)})
			testkit.Must(t, err)
			time.Sleep(simnet.Latency) // shorter than a round trip, so that batches are always in flight
		}
		testkit.Must(t, p.Close(ctx))
		sub, err := conn.Subscribe(ctx, brokertest.StreamOf("orders"), client.SubscribeConfig{Start: client.Earliest()})
		testkit.Must(t, err)
		for i := range sent {
			if e, err := sub.Next(ctx); err != nil || string(e.Payload) != fmt.Sprint(i) {
				t.Fatalf("record %d is %q: %v", i, e.Payload, err)
			}
		}
	})
}
