package stream

import (
	"math/rand/v2"
	"testing"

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
