package stream

import (
	"testing"
	"time"
)

func TestRedirectBatchesFitTheTime(t *testing.T) {
	for _, tc := range []struct {
		connections int
		limit, took time.Duration
		largest     int
	}{
		{50, 5 * time.Second, 0, 50},
		{1000, 5 * time.Second, 1900 * time.Millisecond, 50},
		{100_000, 15 * time.Second, 15 * time.Second, 663},
		{1000, -time.Second, 0, 1000},
	} {
		largest, took := 0, -RedirectInterval
		for remaining := tc.connections; remaining > 0; {
			took += RedirectInterval
			n := RedirectBatch(remaining, tc.limit-took)
			largest, remaining = max(largest, n), remaining-n
		}
		if largest != tc.largest || took != tc.took {
			t.Errorf("%+v: took %v with batches of up to %d", tc, took, largest)
		}
	}
}

// A snapshot bypasses the ring, so a former leader's subscribers must end before its records.
func TestRestoreEndsAFormerLeadersSubscriptions(t *testing.T) {
	s := openReplica(t, Config{}, newReplicaLog(0), ReplicaState{}, &sink{})
	s.Lead()
	sub := subscribe(t, s, SubscribeOptions{ID: 1, Start: latest, Offsets: true})
	s.Pause()
	apply(t, s, 1, batch("applied as a follower"))
	if got, st := drain(t, sub); len(got) != 1 || st != Idle {
		t.Fatalf("got %v and status %v, want one record", got, st)
	}
	if err := s.Restore(ReplicaState{Next: 10}); err != nil {
		t.Fatal(err)
	}
	if _, st := drain(t, sub); st != Ended || sub.End().Next != 1 {
		t.Errorf("status %v and end %+v, want an end at offset 1", st, sub.End())
	}
}
