package clients

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// countSubscribers counts the subscriptions of a stream at a broker.
func countSubscribers(t *testing.T, b *simcluster.Node, stream string) int {
	t.Helper()
	all, err := b.Broker().Admin().Subscriptions(t.Context(), brokertest.Named(stream))
	if err != nil {
		return 0 // the relay has dropped the stream
	}
	return len(all)
}

// A relay has one upstream subscription per stream, however many subscribers it has. They see the upstream's offsets
// wherever they start.
func TestRelayServesReadersFromOneSubscription(t *testing.T) {
	t.Parallel()
	_, c, core := brokertest.StartCore(t)
	relay := c.AddRelay("relay", []*simcluster.Node{core}).Start()
	at, through := core.Client(), relay.Client()
	brokertest.PublishNumbers(t, at, "s", 0, 50)
	var subs []*client.Subscription
	for i := range 20 {
		start, first := client.Latest(), 50
		switch i % 3 {
		case 1:
			start, first = client.Earliest(), 0
		case 2:
			start, first = client.At(uint64(i)), i
		}
		sub, err := through.Subscribe(t.Context(), brokertest.StreamOf("s"), client.SubscribeConfig{Start: start})
		if err != nil {
			t.Fatal(err)
		}
		if sub.StartOffset() != uint64(first) || sub.LiveOffset() != 50 {
			t.Errorf("reader %d: start %d, live %d", i, sub.StartOffset(), sub.LiveOffset())
		}
		subs = append(subs, sub)
	}
	brokertest.PublishNumbers(t, through, "s", 50, 50)
	var wg sync.WaitGroup
	for _, sub := range subs {
		wg.Go(func() { brokertest.ExpectNumbers(t, sub, int(sub.StartOffset()), 100-int(sub.StartOffset())) })
	}
	wg.Wait()
	testkit.Eventually(t, "one subscription at the core", func() bool { return countSubscribers(t, core, "s") == 1 })
	if got := countSubscribers(t, relay, "s"); got != len(subs) {
		t.Errorf("%d readers at the relay", got)
	}
}

// Records older than the ring come from the upstream until the subscriber reaches the ring.
func TestRelayHistoryMeetsTheRing(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := brokertest.StartCore(t)
		relay := c.AddRelay("relay", []*simcluster.Node{core}, func(cfg *broker.Config) { cfg.Relay.Backfill = 8 }).Start()
		at, through := core.Client(), relay.Client()
		const before = 3000
		p, err := at.NewPublisher(brokertest.StreamOf("s"), client.PublisherConfig{MaxBatchRecords: 7})
		if err != nil {
			t.Fatal(err)
		}
		for i := range before {
			if _, err := p.Publish(ctx, client.Message{Payload: fmt.Append(nil, i)}); err != nil {
				t.Fatal(err)
			}
		}
		if err := p.Close(ctx); err != nil {
			t.Fatal(err)
		}
		live, err := through.Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{})
		if err != nil {
			t.Fatal(err)
		}
		var wg sync.WaitGroup
		for i := range 5 {
			from := i * 700
			wg.Go(func() {
				sub, err := through.Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.At(uint64(from))})
				if err != nil {
					t.Error(err)
					return
				}
				brokertest.ExpectNumbers(t, sub, from, before+200-from)
			})
		}
		brokertest.PublishNumbers(t, through, "s", before, 200)
		brokertest.ExpectNumbers(t, live, before, 200)
		wg.Wait()
		testkit.Eventually(t, "history subscriptions are given back", func() bool { return countSubscribers(t, core, "s") == 1 })
	})
}

// The relay passes on the upstream's cursor errors.
func TestRelayRefusesPositionsAsUpstreamDoes(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := brokertest.StartCore(t)
		brokertest.CreateStream(t, core, admin.StreamSpec{Name: brokertest.Named("ring"), Durability: "Memory", TailBytes: 64 << 10})
		relay := c.AddRelay("relay", []*simcluster.Node{core}).Start()
		at, through := core.Client(), relay.Client()
		brokertest.PublishNumbers(t, at, "s", 0, 3)
		for range 100 { // three times the ring
			if _, err := at.Publish(ctx, brokertest.StreamOf("ring"), client.Message{Payload: make([]byte, 2000)}); err != nil {
				t.Fatal(err)
			}
		}
		for _, of := range []struct {
			stream string
			at     uint64
		}{{"s", 4}, {"s", 99}, {"ring", 0}} {
			var want, got *client.CursorError
			_, err := at.Subscribe(ctx, brokertest.StreamOf(of.stream), client.SubscribeConfig{Start: client.At(of.at)})
			errors.As(err, &want)
			_, err = through.Subscribe(ctx, brokertest.StreamOf(of.stream), client.SubscribeConfig{Start: client.At(of.at)})
			errors.As(err, &got)
			if want == nil || got == nil || *want != *got {
				t.Errorf("%s at %d: core says %v, relay %v", of.stream, of.at, want, got)
			}
		}
		_, err := through.Subscribe(ctx, brokertest.StreamOf("no-such"), client.SubscribeConfig{})
		if e, ok := errors.AsType[*client.Error](err); !ok || e.Code != wire.CodeNotFound {
			t.Errorf("a stream that is not there: %v", err)
		}
	})
}

// Deleting a stream upstream ends its subscriptions at the relay in the same way, and a recreated stream is distinct.
func TestRelayEndsWithTheStream(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := brokertest.StartCore(t)
		relay := c.AddRelay("relay", []*simcluster.Node{core}).Start()
		through := relay.Client()
		brokertest.PublishNumbers(t, through, "s", 0, 10)
		sub, err := through.Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.Earliest()})
		if err != nil {
			t.Fatal(err)
		}
		brokertest.ExpectNumbers(t, sub, 0, 10)
		if err := core.Broker().Admin().DeleteStream(ctx, brokertest.Named("s")); err != nil {
			t.Fatal(err)
		}
		if _, err := sub.Next(ctx); err != io.EOF { //nolint:errorlint // what is documented
			t.Errorf("the reader of a deleted stream: %v", err)
		}
		brokertest.CreateStream(t, core, admin.StreamSpec{Name: brokertest.Named("s")})
		var first client.Receipt
		testkit.Eventually(t, "the new stream takes records", func() bool {
			first, err = through.Publish(ctx, brokertest.StreamOf("s"), client.Message{Payload: []byte("new")})
			return err == nil
		})
		if first.Offset < 10 {
			t.Errorf("offset %d was used before", first.Offset)
		}
		sub, err = through.Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.Earliest()})
		if err != nil {
			t.Fatal(err)
		}
		if e, err := sub.Next(ctx); err != nil || e.Offset != first.Offset || string(e.Payload) != "new" {
			t.Errorf("first record of the new stream: %+v, %v", e, err)
		}
		if _, err := through.Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.At(5)}); err == nil {
			t.Error("a position of the deleted stream is taken in the new one")
		}
	})
}

// An idle relay drops the upstream subscription, and then the stream.
func TestRelayDropsIdleStreams(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := brokertest.StartCore(t)
		relay := c.AddRelay("relay", []*simcluster.Node{core}, func(cfg *broker.Config) { cfg.Relay.IdleTimeout = broker.Duration(200 * time.Millisecond) }).Start()
		through := relay.Client()
		brokertest.PublishNumbers(t, through, "s", 0, 10)
		brokertest.ReadNumbers(t, through, "s", client.Earliest(), 0, 10)
		testkit.Eventually(t, "nothing is left upstream", func() bool {
			return countSubscribers(t, core, "s") == 0 && len(parts.Of(relay.Broker()).Streams.List()) == 0
		})
		brokertest.PublishNumbers(t, through, "s", 10, 10)
		brokertest.ReadNumbers(t, through, "s", client.At(7), 7, 13)
		if err := ctx.Err(); err != nil {
			t.Fatal(err)
		}
	})
}

// Each relay metric changes when its event occurs.
func TestRelayMetrics(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := brokertest.StartCore(t)
		relay := c.AddRelay("relay", []*simcluster.Node{core}, func(cfg *broker.Config) { cfg.Relay.Backfill = 1 }).Start()
		value := func(name string) float64 {
			v, err := gathered(relay, name)
			if err != nil {
				t.Fatal(err)
			}
			return v
		}
		through := relay.Client()
		brokertest.PublishNumbers(t, core.Client(), "s", 0, 20)
		brokertest.ReadNumbers(t, through, "s", client.At(3), 3, 17)
		history, err := through.Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.At(3)})
		if err != nil {
			t.Fatal(err)
		}
		brokertest.PublishNumbers(t, through, "s", 20, 5)
		brokertest.ExpectNumbers(t, history, 3, 22)
		if _, err := through.Publish(ctx, brokertest.StreamOf("s"), client.Message{Payload: []byte("25")}); err != nil {
			t.Fatal(err)
		}
		for name, want := range map[string]func(v float64) bool{
			"felix_relay_streams":                func(v float64) bool { return v == 1 },
			"felix_relay_upstream_subscriptions": func(v float64) bool { return v == 1 },
			"felix_relay_history_subscriptions":  func(v float64) bool { return v == 0 }, // back to zero
			"felix_relay_records_total":          func(v float64) bool { return v >= 6 && v <= 7+17 },
			"felix_relay_bytes_total":            func(v float64) bool { return v >= 12 },
			"felix_relay_publishes_total":        func(v float64) bool { return v == 6 },
			"felix_relay_upstream_lost_total":    func(v float64) bool { return v == 0 },
			"felix_publish_records_total":        func(v float64) bool { return v == 6 },
		} {
			testkit.Eventually(t, name, func() bool { return want(value(name)) })
		}
		core.Stop()
		testkit.Eventually(t, "a lost subscription is counted", func() bool { return value("felix_relay_upstream_lost_total") > 0 })
		if _, err := through.Publish(ctx, brokertest.StreamOf("s"), client.Message{}); err == nil {
			t.Error("a publish is taken without upstream")
		}
		testkit.Eventually(t, "a refused publish is counted", func() bool { return value("felix_relay_publishes_total") == 7 })
	})
}
