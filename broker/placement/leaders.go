package placement

import "slices"

// balanceLeaders evens out how many groups brokers should lead: it puts another
// replica first. Who leads the metadata group stays, and leads as few others as anybody:
// it counts for half of one, so that with it and without it the numbers of two brokers
// differ by one at most.
func balanceLeaders(nodes []string, sets [][]string, data []int) {
	const unit = 2
	leads := make(map[string]int)
	for _, set := range sets {
		leads[set[0]] += unit / 2
	}
	for _, g := range data {
		leads[sets[g][0]] += unit - unit/2
	}
	possible := func(from, to string) int {
		for _, g := range data {
			if sets[g][0] == from && slices.Contains(sets[g], to) {
				return g
			}
		}
		return -1
	}
	balance(nodes, leads, unit, possible, func(path []step) bool {
		for _, s := range path { // each from another broker, so each of another group
			set := slices.Clone(sets[s.group])
			i := slices.Index(set, s.to)
			set[0], set[i] = set[i], set[0]
			sets[s.group] = set
		}
		return true
	})
}
