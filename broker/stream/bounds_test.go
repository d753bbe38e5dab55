package stream

import (
	"context"
	"math/rand/v2"
	"testing"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

func TestBoundsEndAfterTheLastEvent(t *testing.T) {
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(seed, 2))
		var l *fakeLog
		if seed%2 == 0 {
			l = &fakeLog{auto: true}
		}
		s, end := openShard(t, Config{}, l), uint64(0)
		for range 20 {
			if rng.IntN(2) == 0 {
				end = mustPublish(t, s, "a", "b", "c") + 3
			}
			for range rng.IntN(12) {
				done := make(chan Result, 1)
				s.StartGeneration([]byte("generation"), func(r Result) { done <- r })
				testkit.Must(t, (<-done).Err)
			}
			for range 2 {
				want := Bounds{s.Oldest(), max(end, s.Oldest()), s.Mark()}
				if got, err := s.Bounds(t.Context()); err != nil || got != want {
					t.Fatalf("seed %d: got %+v, %v; want %+v", seed, got, err, want)
				}
			}
		}
	}
}

// remoteHistory is a BoundedHistory that counts the requests for its bounds.
type remoteHistory struct {
	*fakeLog

	bounds   Bounds
	requests int
}

func (h *remoteHistory) Bounds(context.Context) (Bounds, error) {
	h.requests++
	return h.bounds, nil
}

func TestFedShardRequestsItsBoundsOnlyUntilAnEventArrives(t *testing.T) {
	source := &remoteHistory{fakeLog: &fakeLog{}, bounds: Bounds{Oldest: 2, End: 5, Mark: 100}}
	s, err := OpenMirror(Config{Name: Name{"t1", "default", "s"}}, Mirrored{Proposer: &sink{}, History: source, Next: 100})
	testkit.Must(t, err)
	defer closeShard(t, s, EndShutdown)
	for i, want := range []Bounds{{2, 5, 100}, {2, 5, 100}, {2, 103, 103}} {
		if i == 2 {
			testkit.Must(t, s.Feed(101, 1, []wire.Records{records("a", "b")}))
		}
		if got, err := s.Bounds(t.Context()); err != nil || got != want || source.requests != 1 {
			t.Errorf("got %+v, %v after %d requests; want %+v", got, err, source.requests, want)
		}
	}
}
