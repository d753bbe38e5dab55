package stream

import (
	"errors"
	"math/rand/v2"
	"testing"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

// The ring starts and stops filling as subscriptions and the leadership come and go.
func TestFollowerSubscriptionsMissNoRecord(t *testing.T) {
	rng := rand.New(rand.NewPCG(testkit.Seed(t), 1))
	s := openReplica(t, Config{}, newReplicaLog(0), ReplicaState{}, nil)
	change := func() {
		for range rng.IntN(5) {
			switch rng.IntN(6) {
			case 0:
				s.Lead()
			case 1, 2:
				s.Unlead(EndDeposed, nil)
			default:
				apply(t, s, 1, batch("x", "y"))
			}
		}
	}
	for id := range uint64(300) {
		change()
		next := s.Mark() - rng.Uint64N(min(s.Mark(), 12)+1)
		o := SubscribeOptions{ID: id, Start: wire.StartAt(next), Offsets: true, Skips: true, Following: s.Follow()}
		sub, err := s.Subscribe(o)
		testkit.Must(t, err)
		for range 3 {
			change()
			if got, status := drain(t, sub); status != Idle || uint64(len(got)) != s.Mark()-next {
				t.Fatalf("read from %d: got %d records and status %d, want %d and Idle", next, len(got), status, s.Mark()-next)
			}
			next = s.Mark()
		}
		if rng.IntN(4) == 0 {
			testkit.Must(t, s.Restore(s.State()))
			if _, status := drain(t, sub); status != Ended {
				t.Fatalf("read after a restore: got status %d, want Ended", status)
			}
			if _, err := s.Subscribe(o); !errors.Is(err, ErrNotLeader) {
				t.Fatalf("subscribe in an ended period: got %v, want %v", err, ErrNotLeader)
			}
		}
		sub.Close()
	}
}
