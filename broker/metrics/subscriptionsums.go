package metrics

import "slices"

// subscriptionSums is what a scrape exports of some subscriptions. Its size does not depend on their number.
type subscriptionSums struct {
	count, onFollower int
	states            map[string]int // by label
	lagSum, lagMax    uint64
	slowest           topLag
}

func newSubscriptionSums(maxSlowest int) *subscriptionSums {
	return &subscriptionSums{states: map[string]int{}, slowest: topLag{max: maxSlowest}}
}

func (t *subscriptionSums) add(s SubscriptionState) {
	t.count++
	if s.Follower {
		t.onFollower++
	}
	if slices.Contains(SubscriptionStates(), s.State) {
		t.states[s.State]++
	} else {
		t.states[otherLabel]++
	}
	t.lagSum += s.LagRecords
	t.lagMax = max(t.lagMax, s.LagRecords)
	if s.State != StatePolling {
		t.slowest.offer(s)
	}
}

// merge adds the figures that are exported without a stream label.
func (t *subscriptionSums) merge(other *subscriptionSums) {
	t.onFollower += other.onFollower
	for state, n := range other.states {
		t.states[state] += n
	}
	for _, s := range other.slowest.subs {
		t.slowest.offer(s)
	}
}

// subscriptionsByStream has the sums of each stream with subscriptions.
type subscriptionsByStream map[string]*subscriptionSums

func (m subscriptionsByStream) add(s SubscriptionState, maxSlowest int) {
	if m[s.Stream] == nil {
		m[s.Stream] = newSubscriptionSums(maxSlowest)
	}
	m[s.Stream].add(s)
}
