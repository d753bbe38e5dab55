package kafka

import (
	"slices"
	"testing"
	"time"
)

func TestDetourIntervalsGrowUntilTheLeaderChanges(t *testing.T) {
	var d detour
	var got []int
	for second := range 140 {
		leader := "a"
		if second >= 100 {
			leader = "b"
		}
		for range 10 {
			if d.due(leader, time.Unix(int64(second), 0)) {
				got = append(got, second)
			}
		}
	}
	if want := []int{5, 20, 80, 105, 120}; !slices.Equal(got, want) {
		t.Errorf("seconds of the redirects: got %v, want %v", got, want)
	}
}

func TestProducerDetoursAreLimited(t *testing.T) {
	ds, now := producerDetours{}, time.Unix(0, 0)
	for i := range int32(maxProducerDetours) {
		ds.get(topicPartition{"t", i}, now).usedAt = now
	}
	if d := ds.get(topicPartition{"u", 0}, now); d != nil {
		t.Errorf("entry at the limit: got %+v, want nil", d)
	}
	if d := ds.get(topicPartition{"u", 0}, now.Add(readerIdleTime)); d == nil || len(ds) != maxProducerDetours {
		t.Errorf("entry after the others are unused: got %+v and %d entries, want one of %d", d, len(ds), maxProducerDetours)
	}
}
