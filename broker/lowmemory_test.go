package broker_test

import (
	"context"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/memory"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/fieldtest"
)

func TestGroupDeliversRecordAboveTheRequestBudget(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		n := newCluster(t).AddStandalone("core", withMemory(64<<20)).Start()
		createStream(t, n, admin.StreamSpec{Name: named("s"), Durability: "Durable"})
		createStream(t, n, admin.StreamSpec{Name: named("idle"), Durability: "Durable"})
		c := n.Client()
		_, err := c.Publish(t.Context(), streamOf("s"), client.Message{Payload: make([]byte, 3<<20)})
		testkit.Must(t, err)
		var idle sync.WaitGroup
		defer idle.Wait()
		idle.Go(func() {
			_, _ = c.Group(streamOf("idle"), "g").Poll(t.Context(), 0, client.PollOptions{Wait: 20 * time.Second})
		})
		time.Sleep(time.Second)
		if deliveries, err := c.Group(streamOf("s"), "g").Poll(t.Context(), 0, client.PollOptions{}); len(deliveries) != 1 {
			t.Errorf("%d deliveries: %v", len(deliveries), err)
		}
	})
}

func TestFullBrokerIsReportedThroughRelayAndStatus(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, a, _, z := startOneGroup(t, lowMemory)
		createStream(t, a, cacheSpec("c", "Quorum", 1))
		createStream(t, a, admin.StreamSpec{Name: named("s"), Durability: "Quorum"})
		relayed := c.AddRelay("relay", c.Members()).Start().Client()
		fillCache(t, relayed.Cache("default", "c"), "z")
		testkit.Eventually(t, "only z is reported as full", func() bool {
			return !slices.ContainsFunc(steeredStatus(t, a).Brokers, func(b admin.ClusterBroker) bool {
				return b.Usage == nil || b.Usage.MemoryFull != (b.Node == "z")
			})
		})

		z.Broker().Env().Memory.Charge(memory.State, 1<<20) // leaves no free byte
		time.Sleep(5 * time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		var reported error
		cfg := client.ConsumeConfig{OnError: func(err error) { reported = err }}
		testkit.Must(t, relayed.Consume(ctx, streamOf("s"), "g", cfg, func(context.Context, client.Delivery) error { return nil }))
		expectReason(t, reported, stream.ReasonMemoryFull)
	})
}

func TestMergedHistoryOverHTTPStaysWithinTheMemoryBudget(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		const shards, size = 16, 512 << 10
		c := newCluster(t)
		n := c.AddStandalone("core", withHTTP, withMemory(64<<20)).Start()
		createStream(t, n, admin.StreamSpec{Name: named("s"), Durability: "Durable"})
		_, err := n.Admin().UpdateStream(t.Context(), named("s"), admin.StreamChange{Shards: new(uint32(shards))})
		testkit.Must(t, err)
		for shard := range uint32(shards) {
			fieldtest.Produce(t, n.Client(), streamOf("s"), shard, "k", strings.Repeat("x", size))
		}
		budget := n.Broker().Env().Memory
		var stalled []io.Closer
		for budget.Refusals(memory.Egress) == 0 && len(stalled) < 10 {
			stalled = append(stalled, httpGet(t, c, n, "events?key=k&from=earliest").Body) //nolint:bodyclose // closed below
			time.Sleep(100 * time.Millisecond)
		}
		if budget.Refusals(memory.Egress) == 0 {
			t.Errorf("%d stalled responses were all served with %d reserved bytes", len(stalled), budget.Used(memory.Egress))
		}
		for _, body := range stalled {
			testkit.Must(t, body.Close())
		}
		testkit.Eventually(t, "the memory is released", func() bool { return budget.Used(memory.Egress) < size })
	})
}
