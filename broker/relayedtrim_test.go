package broker_test

import (
	"errors"
	"testing"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func TestRelaysDoNotServeTrimmedRecords(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := startCore(t)
		near := c.AddRelay("near", []*simcluster.Node{core}).Start()
		relays := []*client.Client{near.Client(), c.AddRelay("far", []*simcluster.Node{near}).Start().Client()}
		live, err := relays[1].Subscribe(ctx, streamOf("s"), client.SubscribeConfig{})
		testkit.Must(t, err)
		writer := core.Client()
		publishNumbers(t, writer, "s", 0, 5)
		expectNumbers(t, live, 0, 5)
		_, err = writer.Trim(ctx, streamOf("s"), client.Trim{Before: 4, Headers: []byte("snapshot")})
		testkit.Must(t, err)
		for i, relay := range relays {
			_, err := relay.Subscribe(ctx, streamOf("s"), client.SubscribeConfig{Start: client.At(3)})
			if e, ok := errors.AsType[*client.CursorError](err); !ok || e.Reason != wire.CursorTooOld || e.Available != 4 || e.TrimHeaders != "snapshot" {
				t.Errorf("relay %d: subscribe below the trim: %#v", i, err)
			}
			readNumbers(t, relay, "s", client.Earliest(), 4, 1)
		}

		core.Kill()
		readNumbers(t, relays[0], "s", client.At(4), 4, 1)
		if _, err := relays[0].Subscribe(ctx, streamOf("s"), client.SubscribeConfig{Start: client.At(3), NoReconnect: true}); err == nil {
			t.Error("the relay serves a trimmed record while upstream is down")
		}
	})
}

func TestRelayStartsAtTheLastRecordsOfAShardThatEndsWithTrims(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := startCore(t)
		writer, early := core.Client(), c.AddRelay("early", []*simcluster.Node{core}).Start().Client()
		live, err := early.Subscribe(ctx, streamOf("s"), client.SubscribeConfig{})
		testkit.Must(t, err)
		publishNumbers(t, writer, "s", 0, 5)
		expectNumbers(t, live, 0, 5)
		for _, before := range []uint64{5, 6} { // the second trim removes the control record of the first
			_, err = writer.Trim(ctx, streamOf("s"), client.Trim{Before: before})
			testkit.Must(t, err)
		}
		lateRelay := c.AddRelay("late", []*simcluster.Node{core}).Start()
		late := lateRelay.Client()
		var subs []*client.Subscription
		for _, relay := range []*client.Client{early, late} {
			for _, start := range []client.Start{client.At(5), client.Earliest(), client.At(7), client.Last(1)} {
				sub, err := relay.Subscribe(ctx, streamOf("s"), client.SubscribeConfig{Start: start, NoReconnect: true})
				testkit.Must(t, err)
				if sub.LiveOffset() != sub.StartOffset() {
					t.Errorf("a subscription at %v expects records from %d to %d", start, sub.StartOffset(), sub.LiveOffset())
				}
				subs = append(subs, sub)
			}
		}
		time.Sleep(time.Second)
		if n := metric(t, lateRelay, "felix_relay_history_subscriptions"); n != 0 {
			t.Errorf("%v history subscriptions wait for an event", n)
		}
		publishNumbers(t, writer, "s", 7, 1)
		for i, sub := range subs {
			if e, err := sub.Next(ctx); err != nil || e.Offset != 7 || e.Gap != 0 {
				t.Errorf("subscription %d received %+v, %v", i, e, err)
			}
		}
	})
}
