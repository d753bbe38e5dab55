package placement

import (
	"slices"

	"felix.dev/felix/broker/catalog"
)

// voterCount returns the number of voters that a group should have. An even count is rounded down, because it tolerates
// no more failures than the next lower odd count and needs a larger majority. A count of two is kept, because it
// provides a second copy of the data.
func voterCount(wanted, available int) int {
	n := max(1, min(wanted, available))
	if n > 2 && n%2 == 0 {
		n--
	}
	return n
}

// groupTargets returns a new target (list of assigned brokers) for each group whose assignment must change.
func groupTargets(v View) []catalog.GroupTarget {
	b := brokersOf(v)
	if len(b.nodes) == 0 {
		return nil
	}
	before := v.State.Groups()
	sets := make([][]string, len(before)) // each group's replicas, with the preferred leader first
	load := make(map[string]int)
	for i := range before {
		for _, n := range before[i].Target {
			if b.has(n) {
				sets[i] = append(sets[i], n)
				if before[i].ID != catalog.MetadataGroup {
					load[n]++
				}
			}
		}
	}
	dataGroups := make([]int, 0, len(before)) // indexes of the data groups
	for i := range before {
		if before[i].ID == catalog.MetadataGroup {
			sets[i] = b.resize(sets[i], voterCount(v.State.Settings().MetadataVoters(), len(b.nodes)), make(map[string]int))
			continue
		}
		dataGroups = append(dataGroups, i)
		sets[i] = b.resize(sets[i], voterCount(v.State.Settings().Replicas, len(b.nodes)), load)
	}
	b.balanceReplicas(sets, dataGroups, load)
	balanceLeaders(b.nodes, sets, dataGroups)
	var out []catalog.GroupTarget
	for i := range before {
		if !sameTarget(before[i].Target, sets[i]) {
			slices.SortFunc(sets[i][1:], compareByOrdinal)
			out = append(out, catalog.GroupTarget{ID: before[i].ID, Nodes: sets[i]})
		}
	}
	return out
}

// sameTarget reports whether two targets have the same preferred leader and the same replicas.
func sameTarget(a, b []string) bool {
	if len(a) != len(b) || len(a) > 0 && a[0] != b[0] {
		return false
	}
	return !slices.ContainsFunc(a, func(n string) bool { return !slices.Contains(b, n) })
}

// balanceReplicas equalizes the number of replicas per broker, as far as the zone spread allows.
func (b *brokers) balanceReplicas(sets [][]string, dataGroups []int, load map[string]int) {
	swapped := func(set []string, from, to string) []string {
		i := slices.Index(set, from)
		if i < 0 || slices.Contains(set, to) {
			return nil
		}
		// Put the new broker last, because it has no data yet and should not be the preferred leader.
		out := append(slices.Delete(slices.Clone(set), i, i+1), to)
		if !b.evenlySpread(out) {
			return nil
		}
		return out
	}
	findGroup := func(from, to string) int {
		if b.down[to] {
			return -1
		}
		last := -1
		for _, g := range dataGroups {
			if swapped(sets[g], from, to) == nil {
				continue
			}
			if sets[g][0] != from { // prefer a group whose preferred leader does not move
				return g
			}
			last = g
		}
		return last
	}
	balance(b.nodes, load, 1, findGroup, func(path []step) bool {
		next := slices.Clone(sets)
		for _, s := range slices.Backward(path) {
			if next[s.group] = swapped(next[s.group], s.from, s.to); next[s.group] == nil {
				return false
			}
		}
		copy(sets, next)
		return true
	})
}
