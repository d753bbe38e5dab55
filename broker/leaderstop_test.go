package broker

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func TestPlainPublisherSurvivesLeaderStop(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	brokers := []*memberBroker{c.add("a").start(), c.add("b").start(), c.add("z").start()}
	c.settled(3)
	brokers[0].create(admin.StreamSpec{Name: named("orders"), Shards: 1, Durability: "Quorum"})
	ctx, cancel := context.WithTimeout(t.Context(), testWait)
	defer cancel()
	observer := brokers[0].client()
	var leader *memberBroker
	testkit.Eventually(t, "a leader", func() bool {
		owners, _ := observer.ShardOwners(ctx, streamOf("orders")) // an error leaves it empty
		for _, b := range brokers {
			if len(owners) == 1 && owners[0].Addr == b.cfg.Listen {
				leader = b
			}
		}
		return leader != nil
	})
	conn := leader.client(func(cfg *client.Config) {
		cfg.SilenceTimeout, cfg.IdleTimeout = time.Minute, time.Minute
		for _, b := range brokers {
			cfg.Addrs = append(cfg.Addrs, b.cfg.Listen)
		}
	})
	p, err := conn.NewPublisher(streamOf("orders"), client.PublisherConfig{MaxBatchRecords: 2, MaxInflight: 16})
	testkit.Must(t, err)
	var stopping sync.WaitGroup
	defer stopping.Wait()
	var stopped atomic.Bool
	sent := 0
	for ; !stopped.Load(); sent++ {
		if sent == 100 {
			stopping.Go(func() {
				defer stopped.Store(true)
				leader.stop()
			})
		}
		_, err := p.Publish(ctx, client.Message{Payload: fmt.Append(nil, sent)})
		testkit.Must(t, err)
	}
	testkit.Must(t, p.Close(ctx))
	sub, err := conn.Subscribe(ctx, streamOf("orders"), client.SubscribeConfig{Start: client.Earliest()})
	testkit.Must(t, err)
	for i := range sent {
		if e, err := sub.Next(ctx); err != nil || string(e.Payload) != fmt.Sprint(i) {
			t.Fatalf("record %d is %q: %v", i, e.Payload, err)
		}
	}
}
