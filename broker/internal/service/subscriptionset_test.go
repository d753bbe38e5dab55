package service

import (
	"slices"
	"testing"
)

func TestSubscriptionSetRemovesOnlyTheGivenSubscription(t *testing.T) {
	var set subscriptionSet
	var want []*Subscription
	for range 5 {
		want = append(want, &Subscription{})
		set.add(want[len(want)-1])
	}
	for _, i := range []int{0, 3, 1, 1, 0} {
		set.remove(want[i])
		set.remove(want[i])
		want = slices.Delete(want, i, i+1)
		got := set.snapshot()
		if len(got) != len(want) || slices.ContainsFunc(want, func(s *Subscription) bool { return !slices.Contains(got, s) }) {
			t.Fatalf("got %v, want %v in any order", got, want)
		}
	}
}
