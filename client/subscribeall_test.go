package client

import (
	"slices"
	"testing"

	"felix.dev/felix/client/internal/fakebroker"
	"felix.dev/felix/internal/testkit"
)

func TestSubscribeAllCountsOnlyReturnedEventsAndStopsAtTheEnd(t *testing.T) {
	ctx, s := t.Context(), Stream{Namespace: "n", Name: "s"}
	c := dial(t, configFor(startBroker(t, fakebroker.Config{})))
	publish := func() {
		for _, payload := range payloads(3) {
			_, err := c.Publish(ctx, s, Message{Payload: payload})
			testkit.Must(t, err)
		}
	}
	publish()
	all, err := c.SubscribeAll(ctx, s, StreamConfig{SubscribeConfig: SubscribeConfig{Start: Earliest()}, ToEnd: true})
	testkit.Must(t, err)
	defer func() { testkit.Must(t, all.Close()) }()
	publish()
	for offset := range uint64(3) {
		e, err := all.Next(ctx)
		if got := all.Positions(); err != nil || e.Offset != offset || !slices.Equal(got, []uint64{offset + 1}) {
			t.Fatalf("got offset %d, %v and the positions %v; want %d and the next offset", e.Offset, err, got, offset)
		}
	}
	_, err = all.NextBatch(ctx)
	is(t, err, ErrEndReached)
}

func TestFailedShardWatchEndsSubscribeAllUnlessItIsHandled(t *testing.T) {
	for _, handled := range []bool{false, true} {
		c := dial(t, configFor(startBroker(t, fakebroker.Config{})))
		testkit.Must(t, c.Close()) // every request now fails permanently
		var ended, reported error
		all := &StreamSubscription{client: c, cfg: &StreamConfig{}, lifetime: t.Context(), end: func(err error) { ended = err }}
		if handled {
			all.cfg.OnFollowError = func(err error) { reported = err }
		}
		if all.follow(); (reported != nil) != handled || (ended != nil) == handled {
			t.Errorf("with a handler (%t): reported %v and ended with %v, want only one of them", handled, reported, ended)
		}
	}
}

func TestHorizonAdvancesAfterARemovedBacklogThatMissedTombstones(t *testing.T) {
	s := &Subscription{current: &attachment{startOffset: 100, liveOffset: 100}, dec: decoder{expected: 50, purgedBefore: 80}}
	s.position.Store(50)
	s.skipRemovedBacklog()
	if s.adoptHorizon(&attachment{horizon: 101}, false); s.Position() != 100 || s.Horizon() != 101 {
		t.Errorf("resume after the gap: got position %d and horizon %d, want 100 and 101", s.Position(), s.Horizon())
	}
}
