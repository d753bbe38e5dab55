package metrics

import (
	"cmp"
	"slices"
)

// topLag collects the subscriptions with the highest lag. Its max field limits their number.
type topLag struct {
	max  int
	subs []SubscriptionState // ordered by byLag
}

// offer inserts s if its lag is nonzero and among the highest.
func (w *topLag) offer(s SubscriptionState) {
	if s.LagRecords == 0 || w.max == 0 {
		return
	}
	at, _ := slices.BinarySearchFunc(w.subs, s, byLag)
	if at == w.max {
		return
	}
	if len(w.subs) == w.max {
		w.subs = w.subs[:w.max-1]
	}
	w.subs = slices.Insert(w.subs, at, s)
}

// byLag orders by descending lag and then by ID, so that ties are resolved identically at every scrape.
func byLag(a, b SubscriptionState) int {
	return cmp.Or(cmp.Compare(b.LagRecords, a.LagRecords), cmp.Compare(a.ID, b.ID))
}
