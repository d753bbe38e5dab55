package kafka

import (
	"math"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/internal/testkit"
)

var sessionStart = time.Unix(1000, 0)

func TestQuietPartitionIsRecheckedAtGrowingIntervals(t *testing.T) {
	for _, tc := range []struct {
		name       string
		fed        bool
		authorized time.Duration // how long each decision lasts, or 0
		want       []int64       // milliseconds
	}{
		{"local shard", false, 0, []int64{250, 500, 1000, 2000, 4000, 5000, 5000}},
		{"fed shard", true, 0, []int64{250, 500, 1000, 1000}},
		{"expiring permission", false, 600 * time.Millisecond, []int64{250, 500, 600, 600}},
	} {
		s, now := newFetchSession(1), sessionStart
		s.set(topicPartition{"t", 0}, 0, 1)
		var got []int64
		for range tc.want {
			p, visitedAt := s.visit()[0], now
			var until time.Time
			if tc.authorized > 0 {
				until = now.Add(tc.authorized)
			}
			p.fed = tc.fed
			s.settle(p, now, until)
			for len(s.pending) == 0 {
				now = now.Add(10 * time.Millisecond)
				s.wakeDue(now)
			}
			got = append(got, now.Sub(visitedAt).Milliseconds())
		}
		if diff := cmp.Diff(tc.want, got); diff != "" {
			t.Errorf("intervals of a %s (-want +got):\n%s", tc.name, diff)
		}
	}
}

// A fetch visits exactly the partitions that were named, woken or left pending, and the size follows the partitions.
func TestSessionVisitsWhatChanged(t *testing.T) {
	random, s := testkit.Rand(t), newFetchSession(1)
	members, changed, most := map[topicPartition]bool{}, map[topicPartition]bool{}, 0
	for step := range 2000 {
		key := topicPartition{"t", random.Int32N(20)}
		switch random.IntN(6) {
		case 0, 1:
			s.set(key, 0, 1)
			members[key], changed[key] = true, true
		case 2:
			s.forget(key)
			delete(members, key)
			delete(changed, key)
		case 3:
			s.wakeFed()
			for key := range members {
				if key.partition%3 == 0 {
					changed[key] = true
				}
			}
		default:
			visited, got := s.visit(), map[topicPartition]bool{}
			want := changed
			changed = map[topicPartition]bool{}
			s.wake(key)
			if members[key] {
				changed[key] = true
			}
			for _, p := range visited {
				got[p.topicPartition], p.fed = true, p.partition%3 == 0
				if random.IntN(4) == 0 {
					s.keepPending(p)
					changed[p.topicPartition] = true
				} else {
					s.settle(p, sessionStart.Add(time.Duration(random.IntN(1000))), time.Time{})
				}
			}
			if !cmp.Equal(got, want) || len(visited) != len(want) {
				t.Fatalf("visit at step %d: got %v in %d entries, want %v", step, got, len(visited), want)
			}
		}
		most = max(most, len(members))
		if want := sessionBytes + int64(len(members))*partitionBytes("t") + int64(most-len(members))*vacancyBytes; s.bytes != want {
			t.Fatalf("size at step %d: got %d, want %d", step, s.bytes, want)
		}
	}
}

func TestEpochWrapsToOne(t *testing.T) {
	if got := nextEpoch(math.MaxInt32); got != 1 {
		t.Errorf("epoch after the highest: got %d, want 1", got)
	}
}
