package placement

import (
	"cmp"
	"slices"
)

// resize returns a replica set of n brokers that is spread over the zones as evenly as possible, with the
// fewest changes to set. It updates load, the number of replicas per broker.
func (b *brokers) resize(set []string, n int, load map[string]int) []string {
	out := slices.Clone(set)
	for len(out) > n {
		out = b.removeReplica(out, b.pickReplicaToRemove(out, load), load)
	}
	for len(out) < n {
		node := b.pickBrokerToAdd(out, b.upNodes(), load)
		if node == "" {
			node = b.pickBrokerToAdd(out, b.nodes, load)
		}
		if node == "" {
			return out
		}
		out = append(out, node)
		load[node]++
	}
	for {
		from := b.pickReplicaToRemove(out, load)
		to := b.pickBrokerToAdd(out, b.upNodes(), load)
		if from == "" || to == "" || b.countInZone(out, b.zone[from]) < b.countInZone(out, b.zone[to])+2 {
			return out
		}
		out = append(b.removeReplica(out, from, load), to)
		load[to]++
	}
}

func (b *brokers) removeReplica(set []string, node string, load map[string]int) []string {
	load[node]--
	return slices.DeleteFunc(slices.Clone(set), func(x string) bool { return x == node })
}

func (b *brokers) countInZone(set []string, zone string) int {
	n := 0
	for _, node := range set {
		if b.zone[node] == zone {
			n++
		}
	}
	return n
}

// pickReplicaToRemove returns the most loaded broker of set in the zone with the most replicas. In a tie, it avoids
// choosing the preferred leader.
func (b *brokers) pickReplicaToRemove(set []string, load map[string]int) string {
	worst := 0
	for i := range set {
		x, y := set[i], set[worst]
		if cmp.Or(
			cmp.Compare(b.countInZone(set, b.zone[x]), b.countInZone(set, b.zone[y])),
			cmp.Compare(load[x], load[y]),
			cmp.Compare(min(i, 1), min(worst, 1)),
			compareByOrdinal(x, y),
		) > 0 {
			worst = i
		}
	}
	if len(set) == 0 {
		return ""
	}
	return set[worst]
}

// pickBrokerToAdd returns the least loaded candidate outside set, in the zone with the fewest replicas, or "".
func (b *brokers) pickBrokerToAdd(set, from []string, load map[string]int) string {
	free := slices.DeleteFunc(slices.Clone(from), func(n string) bool { return slices.Contains(set, n) })
	best := ""
	for _, n := range free {
		if best == "" || cmp.Or(
			cmp.Compare(b.countInZone(set, b.zone[n]), b.countInZone(set, b.zone[best])),
			cmp.Compare(load[n], load[best]),
		) < 0 {
			best = n
		}
	}
	return best
}

// evenlySpread reports whether set is spread evenly over the zones. A set is uneven if one zone has at least two more
// replicas than another zone that still has a reachable broker outside the set.
func (b *brokers) evenlySpread(set []string) bool {
	most := 0
	for _, n := range set {
		most = max(most, b.countInZone(set, b.zone[n]))
	}
	for _, n := range b.nodes {
		if !slices.Contains(set, n) && !b.down[n] && b.countInZone(set, b.zone[n])+2 <= most {
			return false
		}
	}
	return true
}
