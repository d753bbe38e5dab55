package clients

import (
	"errors"
	"fmt"
	"sync"
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// fullMemory is a scenario of TestEveryMetricTracksItsEvent.
func fullMemory(t *testing.T, w *metricsTracker) {
	// All purposes share one collector, so this scenario checks only some of them.
	for p := range memory.NumPurposes {
		for _, name := range []string{"used_bytes", "limit_bytes", "refusals_total"} {
			w.moved[fmt.Sprintf(`felix_memory_%s{purpose=%q}`, name, p)] = true
		}
	}
	n := w.start(t, func(c *broker.Config) { c.Limits.MemoryBytes = 16 << 20 })
	n.create("full", func(s *admin.StreamSpec) {
		s.Durability, s.Retention = "Memory", admin.Retention{MaxBytes: 1 << 30, OnFull: "RejectNew"}
	})
	k := n.peer().session(n.token)
	accepted := 0
	for ; accepted < 100; accepted++ {
		if k.send("full", 200<<10); k.outcome() != "ok" {
			break
		}
	}
	if retained := n.since(`felix_memory_used_bytes{purpose="retained"}`); accepted < 15 || retained > 4.2e6 || retained < 3e6 {
		t.Fatalf("%d publishes were accepted, and %v bytes are retained", accepted, retained)
	}
	n.want(series{`felix_memory_refusals_total{purpose="retained"}`: 1})

	_, _, err := n.http().CreateStream(n.ctx(), admin.StreamSpec{Name: brokertest.Named("wide"), Shards: 256}, "")
	if e, ok := errors.AsType[*admin.Error](err); !ok || e.Code != admin.CodeOverloaded || e.Detail.Reason != "memory_full" {
		t.Fatalf("creating 256 shards: %v", err)
	}

	c := n.dial()
	n.publish(c, "demo", 1)
	for err = nil; err == nil; {
		_, err = c.Subscribe(n.ctx(), brokertest.StreamOf("demo"), client.SubscribeConfig{NoReconnect: true})
	}
	if e, ok := errors.AsType[*client.Error](err); !ok || e.Code != wire.CodeOverloaded || e.Reason != "memory_full" {
		t.Fatalf("subscribing until the budget is full: %v", err)
	}
	testkit.Must(t, c.Close())
	testkit.Must(t, n.http().DeleteStream(n.ctx(), brokertest.Named("full")))
	testkit.Eventually(t, "the memory is released", func() bool {
		return n.since(`felix_memory_used_bytes{purpose="retained"}`) == 0 && n.since(`felix_memory_used_bytes{purpose="subscriptions"}`) == 0
	})
}

func TestSmallRelayServesHistoryOfLargeRecords(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := brokertest.StartCore(t)
		relay := c.AddRelay("relay", []*simcluster.Node{core}, func(cfg *broker.Config) {
			cfg.Limits.MemoryBytes, cfg.Streams.TailBytes, cfg.Relay.Backfill = 16<<20, 1, 1
		}).Start()
		sizes, at, through := []int{600 << 10, 10, 900 << 10, 300 << 10, 10}, core.Client(), relay.Client()
		for _, size := range sizes {
			_, err := at.Publish(ctx, brokertest.StreamOf("s"), client.Message{Payload: make([]byte, size)})
			testkit.Must(t, err)
		}
		var readers sync.WaitGroup
		for range 3 {
			readers.Go(func() {
				sub, err := through.Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.At(0), NoReconnect: true})
				for i := 0; err == nil && i < len(sizes); i++ {
					var e client.Event
					if e, err = sub.Next(ctx); err == nil && len(e.Payload) != sizes[i] {
						t.Errorf("record %d has %d bytes", i, len(e.Payload))
					}
				}
				if err != nil {
					t.Error(err)
				}
			})
		}
		readers.Wait()
		events, _, err := through.Read(ctx, brokertest.StreamOf("s"), client.ReadConfig{})
		if err != nil || len(events) == 0 || len(events[0].Payload) != sizes[0] {
			t.Errorf("a page has %d records: %v", len(events), err)
		}
	})
}
