package clients

import (
	"errors"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func TestRelaysDoNotServeTrimmedRecords(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := brokertest.StartCore(t)
		near := c.AddRelay("near", []*simcluster.Node{core}).Start()
		relays := []*client.Client{near.Client(), c.AddRelay("far", []*simcluster.Node{near}).Start().Client()}
		live, err := relays[1].Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{})
		testkit.Must(t, err)
		writer := core.Client()
		brokertest.PublishNumbers(t, writer, "s", 0, 5)
		brokertest.ExpectNumbers(t, live, 0, 5)
		_, err = writer.Trim(ctx, brokertest.StreamOf("s"), client.Trim{Before: 4, Headers: []byte("snapshot")})
		testkit.Must(t, err)
		for i, relay := range relays {
			_, err := relay.Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.At(3)})
			if e, ok := errors.AsType[*client.CursorError](err); !ok || e.Reason != wire.CursorTooOld || e.Available != 4 || e.TrimHeaders != "snapshot" {
				t.Errorf("relay %d: subscribe below the trim: %#v", i, err)
			}
			brokertest.ReadNumbers(t, relay, "s", client.Earliest(), 4, 1)
		}

		core.Kill()
		brokertest.ReadNumbers(t, relays[0], "s", client.At(4), 4, 1)
		if _, err := relays[0].Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.At(3), NoReconnect: true}); err == nil {
			t.Error("the relay serves a trimmed record while upstream is down")
		}
	})
}

func TestRelayPassesSkippedOffsetsWithoutAskingUpstream(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := brokertest.StartCore(t)
		writer, relay := core.Client(), c.AddRelay("near", []*simcluster.Node{core}).Start().Client()
		live, err := relay.Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{})
		testkit.Must(t, err)
		brokertest.PublishNumbers(t, writer, "s", 0, 5)
		brokertest.ExpectNumbers(t, live, 0, 5)
		c.Net.CutOneWay("near", core.Name)
		_, err = writer.Trim(ctx, brokertest.StreamOf("s"), client.Trim{Before: 1})
		testkit.Must(t, err)
		brokertest.PublishNumbers(t, writer, "s", 6, 1)
		if e, err := live.Next(ctx); err != nil || e.Offset != 6 || e.Skipped != 1 {
			t.Fatalf("next: got %+v, %v; want offset 6 after a skipped one", e, err)
		}
		core.Kill()
		brokertest.ReadNumbers(t, relay, "s", client.At(1), 1, 4)
	})
}

func TestRelayStartsAtTheLastRecordsOfAShardThatEndsWithTrims(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := brokertest.StartCore(t)
		writer, early := core.Client(), c.AddRelay("early", []*simcluster.Node{core}).Start().Client()
		live, err := early.Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{})
		testkit.Must(t, err)
		brokertest.PublishNumbers(t, writer, "s", 0, 5)
		brokertest.ExpectNumbers(t, live, 0, 5)
		for _, before := range []uint64{5, 6} { // the second trim removes the control record of the first
			_, err = writer.Trim(ctx, brokertest.StreamOf("s"), client.Trim{Before: before})
			testkit.Must(t, err)
		}
		lateRelay := c.AddRelay("late", []*simcluster.Node{core}).Start()
		late := lateRelay.Client()
		var subs []*client.Subscription
		for _, relay := range []*client.Client{early, late} {
			for _, start := range []client.Start{client.At(5), client.Earliest(), client.At(7), client.Last(1)} {
				sub, err := relay.Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{Start: start, NoReconnect: true})
				testkit.Must(t, err)
				if sub.LiveOffset() != sub.StartOffset() {
					t.Errorf("a subscription at %v expects records from %d to %d", start, sub.StartOffset(), sub.LiveOffset())
				}
				subs = append(subs, sub)
			}
		}
		time.Sleep(time.Second)
		if n := brokertest.Metric(t, lateRelay, "felix_relay_history_subscriptions"); n != 0 {
			t.Errorf("%v history subscriptions wait for an event", n)
		}
		brokertest.PublishNumbers(t, writer, "s", 7, 1)
		for i, sub := range subs {
			if e, err := sub.Next(ctx); err != nil || e.Offset != 7 || e.Gap != 0 {
				t.Errorf("subscription %d received %+v, %v", i, e, err)
			}
		}
	})
}

// trimEverything removes the records below end, and then the control record of that trim, which is at end.
func trimEverything(t *testing.T, c *client.Client, end uint64) {
	t.Helper()
	for _, before := range []uint64{end, end + 1} {
		_, err := c.Trim(brokertest.Bounded(t), brokertest.StreamOf("s"), client.Trim{Before: before})
		testkit.Must(t, err)
	}
}

// wantNoHistory verifies that subscribers of a shard that trimEverything emptied at end do not wait for a stored record.
func wantNoHistory(t *testing.T, relay *simcluster.Node, end uint64) {
	t.Helper()
	for _, start := range []client.Start{client.At(end), client.Last(1)} {
		sub, err := relay.Client().Subscribe(brokertest.Bounded(t), brokertest.StreamOf("s"), client.SubscribeConfig{Start: start, NoReconnect: true})
		testkit.Must(t, err)
		if sub.LiveOffset() != sub.StartOffset() {
			t.Errorf("a subscription at %v expects records from %d to %d", start, sub.StartOffset(), sub.LiveOffset())
		}
	}
	time.Sleep(time.Second)
	if n := brokertest.Metric(t, relay, "felix_relay_history_subscriptions"); n != 0 {
		t.Errorf("%v history subscriptions wait for an event", n)
	}
}

func TestRelayAttachesAgainIfItCannotReadTheOldestOffset(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := brokertest.StartCore(t)
		brokertest.PublishNumbers(t, core.Client(), "s", 0, 5)
		trimEverything(t, core.Client(), 5)
		relay := c.AddRelay("relay", []*simcluster.Node{core}).Start()
		through := relay.Client()
		_, err := through.Shards(ctx, brokertest.StreamOf("s"))
		testkit.Must(t, err)
		c.Net.Delay("core", "relay", 2100*time.Millisecond, 0) // only the request for the oldest offset times out
		if _, err := through.Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{NoReconnect: true}); reasonOf(err) != "upstream_unavailable" {
			t.Errorf("got %v, want upstream_unavailable", err)
		}
		time.Sleep(10 * time.Second)
		c.Net.HealAll()
		time.Sleep(3 * time.Second)
		wantNoHistory(t, relay, 5)
	})
}

func TestRelayReadsEndWhileItsOldestOffsetIsOutdated(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := brokertest.StartCore(t)
		s := &httpSite{t, c, core, c.AddRelay("relay", []*simcluster.Node{core}, brokertest.WithHTTP).Start()}
		live, err := s.at.Client().Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{})
		testkit.Must(t, err)
		brokertest.PublishNumbers(t, core.Client(), "s", 0, 5)
		brokertest.ExpectNumbers(t, live, 0, 5)
		trimEverything(t, core.Client(), 5)
		c.Net.Delay("core", "relay", 2100*time.Millisecond, 0) // every request for the oldest offset times out
		for _, start := range []string{"from=earliest", "from=4", "from=5", "last=1"} {
			s.check("GET "+streamURL+"records?"+start, "", 200, `"next":5,"end":5`)
		}
	})
}

func TestRelayPassesControlRecordsRemovedDuringItsBackfill(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := brokertest.StartCore(t)
		const backfillBytes, stored = 2 << 20, 10
		relay := c.AddRelay("relay", []*simcluster.Node{core}, func(cfg *broker.Config) { cfg.Streams.TailBytes = 2 * backfillBytes }).Start()
		writer, large := core.Client(), client.Message{Payload: make([]byte, backfillBytes/4)}
		for range stored {
			_, err := writer.Publish(ctx, brokertest.StreamOf("s"), large)
			testkit.Must(t, err)
		}
		c.Net.Delay("relay", "core", 200*time.Millisecond, 0)
		sub, err := relay.Client().Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{})
		testkit.Must(t, errors.Join(err, sub.Close()))
		for brokertest.Metric(t, relay, "felix_relay_bytes_total") < backfillBytes {
			testkit.Must(t, ctx.Err())
			time.Sleep(20 * time.Millisecond)
		}
		brokertest.PublishNumbers(t, writer, "s", stored, 1) // the relay's next subscribe request is still in flight
		trimEverything(t, writer, stored+1)
		time.Sleep(5 * time.Second)
		wantNoHistory(t, relay, stored+1)
	})
}
