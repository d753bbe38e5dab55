package placement

import "slices"

// balanceLeaders equalizes the number of preferred leaderships per broker by reordering the replica sets. The metadata
// group's preferred leader does not change. Leading the metadata group counts as half a leadership, so the brokers'
// counts differ by at most one whether or not that group is counted.
func balanceLeaders(nodes []string, sets [][]string, dataGroups []int) {
	const unit = 2
	leads := make(map[string]int)
	for _, set := range sets {
		leads[set[0]] += unit / 2
	}
	for _, g := range dataGroups {
		leads[sets[g][0]] += unit - unit/2
	}
	findGroup := func(from, to string) int {
		for _, g := range dataGroups {
			if sets[g][0] == from && slices.Contains(sets[g], to) {
				return g
			}
		}
		return -1
	}
	balance(nodes, leads, unit, findGroup, func(path []step) bool {
		for _, s := range path { // no two steps change the same group, because each starts at a different leader
			set := slices.Clone(sets[s.group])
			i := slices.Index(set, s.to)
			set[0], set[i] = set[i], set[0]
			sets[s.group] = set
		}
		return true
	})
}
