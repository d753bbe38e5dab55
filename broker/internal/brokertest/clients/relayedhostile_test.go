package clients

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	relaybackend "felix.dev/felix/broker/internal/lifecycle/backend/relay"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// reasonOf returns the reason of a broker error, or "" for other errors.
func reasonOf(err error) string {
	if e, ok := errors.AsType[*client.Error](err); ok {
		return e.Reason
	}
	return ""
}

// Requests for nonexistent streams do not count against the relay's stream limit, so a client cannot lock others out
// with them.
func TestMissingStreamsDoNotCountAgainstRelayLimit(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := brokertest.StartCore(t)
		relay := c.AddRelay("relay", []*simcluster.Node{core}, func(cfg *broker.Config) { cfg.Limits.MaxStreams = 3 }).Start()
		through := relay.Client()
		for i := range 20 {
			_, err := through.Subscribe(ctx, brokertest.StreamOf(fmt.Sprintf("made-up-%d", i)), client.SubscribeConfig{NoReconnect: true})
			if e, ok := errors.AsType[*client.Error](err); !ok || e.Code != wire.CodeNotFound {
				t.Fatalf("name %d: %v", i, err)
			}
		}
		brokertest.PublishNumbers(t, through, "s", 0, 5)
		// Requesting a stream's shard count does not open it.
		for i := range 5 {
			name := fmt.Sprintf("there-%d", i)
			brokertest.CreateStream(t, core, admin.StreamSpec{Name: brokertest.Named(name)})
			if _, err := through.Shards(ctx, brokertest.StreamOf(name)); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
		if open := parts.Of(relay.Broker()).Streams.List(); len(open) != 1 {
			t.Errorf("%d streams are open", len(open))
		}
	})
}

// A missing token for a tenant is not reported as an unreachable upstream.
func TestRelayWithoutATokenForTheTenant(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := brokertest.StartCore(t)
		relay := c.AddRelay("relay", []*simcluster.Node{core}, func(cfg *broker.Config) {
			u := &cfg.Relay.Upstream
			u.Tokens, u.TokenFile = map[string]string{"somebody-else": u.TokenFile}, ""
		}).Start()
		_, err := relay.Client().Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{NoReconnect: true})
		if reasonOf(err) != "upstream_forbidden" {
			t.Errorf("got %v", err)
		}
	})
}

// Relays that are each other's upstream report the loop without waiting for a timeout.
func TestRelayLoopIsDetected(t *testing.T) {
	t.Parallel()
	for name, ring := range map[string]int{"itself": 1, "two": 2, "three": 3} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				ctx, c := brokertest.Bounded(t), brokertest.NewCluster(t)
				var relays []*simcluster.Node
				for i := range ring {
					relays = append(relays, c.AddRelay(fmt.Sprintf("%s-%d", name, i), nil))
				}
				for i, b := range relays {
					b.Config.Relay.Upstream.Addrs = []string{relays[(i+1)%ring].Config.Listen}
					b.Start()
				}
				through := relays[0].Client()
				ctx, cancel := context.WithTimeout(ctx, relaybackend.OpenTimeout) // how long an undetected loop would take
				defer cancel()
				if _, err := through.Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{NoReconnect: true}); reasonOf(err) != "relay_loop" {
					t.Errorf("got %v, want relay_loop", err)
				}
			})
		})
	}
}

// Subscriptions at the latest offset do not wait for the backfill of large records.
func TestRelayLimitsBackfillOfLargeRecords(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := brokertest.StartCore(t)
		relay := c.AddRelay("relay", []*simcluster.Node{core}, func(cfg *broker.Config) { cfg.Streams.TailBytes = 4 << 20 }).Start()
		at, through := core.Client(), relay.Client()
		const size, before = 512 << 10, 40
		payload := bytes.Repeat([]byte("x"), size)
		for range before {
			if _, err := at.Publish(ctx, brokertest.StreamOf("s"), client.Message{Payload: payload}); err != nil {
				t.Fatal(err)
			}
		}
		sub, err := through.Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := at.Publish(ctx, brokertest.StreamOf("s"), client.Message{Payload: []byte("new")}); err != nil {
			t.Fatal(err)
		}
		if e, err := sub.Next(ctx); err != nil || e.Offset != before || string(e.Payload) != "new" {
			t.Fatalf("the newest: %v", err)
		}
		fetched, err := gathered(relay, "felix_relay_bytes_total")
		if err != nil || fetched > 4<<20 {
			t.Errorf("%.0f bytes were fetched for it, %v", fetched, err)
		}
		old, err := through.Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.Earliest()})
		if err != nil {
			t.Fatal(err)
		}
		for i := range before {
			if e, err := old.Next(ctx); err != nil || e.Offset != uint64(i) || len(e.Payload) != size {
				t.Fatalf("record %d: %v", i, err)
			}
		}
	})
}

// Block applies through relays. A stalled subscriber blocks the upstream's publishers and loses nothing, and they
// resume when it does.
func TestBlockAppliesThroughRelays(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := brokertest.StartCore(t)
		brokertest.CreateStream(t, core, admin.StreamSpec{Name: brokertest.Named("paced"), Queue: admin.Queue{Entries: 4, OnFull: "Block"}})
		core.Stop()
		core.Config.Streams.PublishWait = broker.Duration(200 * time.Millisecond)
		core.Start()
		near := c.AddRelay("near", []*simcluster.Node{core}).Start()
		far := c.AddRelay("far", []*simcluster.Node{near}).Start()
		early := core.Client()
		const before = 20 // backfilled records do not block publishers
		for range before {
			if _, err := early.Publish(ctx, brokertest.StreamOf("paced"), client.Message{Payload: []byte("early")}); err != nil {
				t.Fatal(err)
			}
		}
		narrow := far.Client(func(cfg *client.Config) { cfg.StreamWindow = 64 << 10 })
		var lagged bool
		sub, err := narrow.Subscribe(ctx, brokertest.StreamOf("paced"), client.SubscribeConfig{OnLagged: func(uint64, uint64) { lagged = true }})
		if err != nil {
			t.Fatal(err)
		}
		publisher := core.Client()
		// A subscription blocks publishers only once it has caught up. The second of these records shows that every hop
		// has.
		const read = 2
		for i := range read {
			if _, err := publisher.Publish(ctx, brokertest.StreamOf("paced"), client.Message{Payload: []byte("read")}); err != nil {
				t.Fatal(err)
			}
			if e, err := sub.Next(ctx); err != nil || e.Offset != uint64(before+i) {
				t.Fatalf("record %d: %+v, %v", i, e, err)
			}
		}
		payload := make([]byte, 1<<20)
		n, held := 0, false
		for ; n < 300 && !held; n++ { // the windows along the path fit a few dozen records
			_, err := publisher.Publish(ctx, brokertest.StreamOf("paced"), client.Message{Payload: payload})
			if held = reasonOf(err) == stream.ReasonSubscriberBlocking; held {
				break
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if !held {
			t.Fatalf("%d MiB were published past a reader who took nothing", n)
		}
		t.Logf("%d MiB were on the way", n)
		for i := range n {
			if e, err := sub.Next(ctx); err != nil || e.Offset != uint64(before+read+i) || e.Gap != 0 {
				t.Fatalf("record %d: %v", i, err)
			}
		}
		testkit.Eventually(t, "publishers go on", func() bool {
			_, err := publisher.Publish(ctx, brokertest.StreamOf("paced"), client.Message{Payload: []byte("last")})
			return err == nil
		})
		if _, err := sub.Next(ctx); err != nil || lagged {
			t.Errorf("the reader lost touch: %v, %v", lagged, err)
		}
	})
}

// Stalled history subscribers do not block others, and continue when they read again.
func TestStalledSubscribersLoseRelayHistorySlots(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := brokertest.StartCore(t)
		relay := c.AddRelay("relay", []*simcluster.Node{core}, func(cfg *broker.Config) {
			cfg.Relay.HistoryReaders, cfg.Relay.Backfill, cfg.Egress.SlowConsumerTimeout = 1, 1, broker.Duration(10*time.Minute)
		}).Start()
		at := core.Client()
		const size, n = 64 << 10, 40
		for range n {
			if _, err := at.Publish(ctx, brokertest.StreamOf("s"), client.Message{Payload: make([]byte, size)}); err != nil {
				t.Fatal(err)
			}
		}
		read := func(sub *client.Subscription) {
			for i := range n {
				if e, err := sub.Next(ctx); err != nil || e.Offset != uint64(i) || len(e.Payload) != size {
					t.Fatalf("record %d: %v", i, err)
				}
			}
			_ = sub.Close()
		}
		subscribe := func() *client.Subscription {
			narrow := relay.Client(func(cfg *client.Config) { cfg.StreamWindow = size })
			sub, err := narrow.Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.Earliest()})
			if err != nil {
				t.Fatal(err)
			}
			return sub
		}
		var slow []*client.Subscription
		for range 3 {
			slow = append(slow, subscribe())
		}
		read(subscribe())
		for _, sub := range slow {
			read(sub)
		}
	})
}

// The total size of all rings is limited, and reaching the limit loses no records.
func TestRelayBoundsItsRings(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := brokertest.StartCore(t)
		const bound = 2 << 20
		relay := c.AddRelay("relay", []*simcluster.Node{core}, func(cfg *broker.Config) { cfg.Relay.RingBytes = bound }).Start()
		at, through := core.Client(), relay.Client()
		const streams, size, n = 4, 64 << 10, 30
		var subs []*client.Subscription
		for i := range streams {
			name := fmt.Sprintf("s%d", i)
			brokertest.CreateStream(t, core, admin.StreamSpec{Name: brokertest.Named(name)})
			sub, err := through.Subscribe(ctx, brokertest.StreamOf(name), client.SubscribeConfig{})
			if err != nil {
				t.Fatal(err)
			}
			for range n {
				if _, err := at.Publish(ctx, brokertest.StreamOf(name), client.Message{Payload: make([]byte, size)}); err != nil {
					t.Fatal(err)
				}
			}
			subs = append(subs, sub)
		}
		held := func() (sum int64) {
			for _, v := range parts.Of(relay.Broker()).Streams.List() {
				for _, k := range v.LocalShards() {
					sum += k.RingBytes()
				}
			}
			return sum
		}
		testkit.Eventually(t, "the rings are within their bound", func() bool { h := held(); return h > 0 && h <= bound })
		for i, sub := range subs {
			for k := range n {
				if e, err := sub.Next(ctx); err != nil || e.Offset != uint64(k) || e.Gap != 0 {
					t.Fatalf("stream %d, record %d: %v", i, k, err)
				}
			}
		}
	})
}

func TestRelayFindsAStreamThatWasJustMissing(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := brokertest.StartCore(t)
		relay := c.AddRelay("relay", []*simcluster.Node{core}).Start().Client()
		if _, err := relay.Subscribe(ctx, brokertest.StreamOf("new"), client.SubscribeConfig{}); !errors.Is(err, client.ErrNotFound) {
			t.Fatalf("subscribe before the creation: got %v, want not found", err)
		}
		brokertest.CreateStream(t, core, admin.StreamSpec{Name: brokertest.Named("new"), Durability: "Durable", Shards: 1})
		brokertest.PublishNumbers(t, relay, "new", 0, 1)
	})
}
