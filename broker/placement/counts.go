package placement

import (
	"maps"
	"slices"
)

// balanceReplicas equalizes the number of replicas per broker, as far as zones, pins and capacity allow.
func (p *planner) balanceReplicas() {
	groups := p.dataGroups()
	// moved returns a group's set with one replica moved, or nil if the move is not allowed.
	moved := func(g *groupPlan, set []string, from, to string) []string {
		if g.fixed || !slices.Contains(set, from) || slices.Contains(set, to) || set[0] == from && p.leaderFixed(g) {
			return nil
		}
		if !p.capacity.fits(to, g.unit, g.usage, true) {
			return nil
		}
		return p.replace(set, from, to)
	}
	// A broker that has not reported its free space could receive only small groups, which would not spread the load.
	anyLarge := slices.ContainsFunc(groups, func(g *groupPlan) bool { return g.usage.Bytes >= smallCopy })
	findGroup := func(from, to string) int {
		if p.down[to] || anyLarge && !p.load.measured(to) {
			return -1
		}
		last := -1
		for i, g := range groups {
			if moved(g, g.set, from, to) == nil {
				continue
			}
			if g.set[0] != from { // prefer a group whose preferred leader does not move
				return i
			}
			last = i
		}
		return last
	}
	balance(p.nodes, maps.Clone(p.replicas), 1, findGroup, func(path []step) bool {
		if s := &path[0]; len(path) == 1 {
			s.group = p.bestReplica(s, func(g *groupPlan) bool { return moved(g, g.set, s.from, s.to) != nil })
		}
		next := make(map[int][]string)
		for _, s := range slices.Backward(path) {
			set, changed := next[s.group]
			if !changed {
				set = groups[s.group].set
			}
			if next[s.group] = moved(groups[s.group], set, s.from, s.to); next[s.group] == nil {
				return false
			}
		}
		for i, set := range next {
			p.assign(groups[i], set, ReasonCount)
		}
		return true
	})
}

// bestReplica returns the group with which a step evens out the storage of its two brokers the most. It avoids
// returning a replica to a broker that it left recently.
func (p *planner) bestReplica(s *step, allowed func(*groupPlan) bool) int {
	if len(p.load.Units) == 0 {
		return s.group
	}
	groups := p.dataGroups()
	var gap int64
	for _, g := range groups {
		if slices.Contains(g.set, s.from) {
			gap += storageWeight(g.usage)
		}
		if slices.Contains(g.set, s.to) {
			gap -= storageWeight(g.usage)
		}
	}
	// The gap is divided among the replicas that will move between the two brokers.
	ideal := gap / int64(max(p.replicas[s.from]-p.replicas[s.to], 1))
	distance := func(g *groupPlan) int64 {
		d := storageWeight(g.usage) - ideal
		if p.v.History.left(g.unit, false, s.to) {
			return 1 << 62
		}
		return max(d, -d) / smallCopy
	}
	best := s.group
	for i, g := range groups {
		if g.set[0] != s.from && distance(g) < distance(groups[best]) && allowed(g) {
			best = i
		}
	}
	return best
}

// balanceLeaders equalizes the number of preferred leaderships per broker by reordering the replica sets. The metadata
// group's preferred leader does not change. Leading the metadata group counts as half a leadership, so the brokers'
// counts differ by at most one whether or not that group is counted.
func (p *planner) balanceLeaders() {
	const unit = 2
	groups := p.dataGroups()
	leads := make(map[string]int)
	for _, g := range p.groups {
		leads[g.set[0]] += unit / 2
	}
	movable := make(map[string][]int) // indexes of the groups whose leader may change, by leader
	for i, g := range groups {
		leads[g.set[0]] += unit - unit/2
		if !p.leaderFixed(g) {
			movable[g.set[0]] = append(movable[g.set[0]], i)
		}
	}
	findGroup := func(from, to string) int {
		for _, i := range movable[from] {
			if slices.Contains(groups[i].set, to) {
				return i
			}
		}
		return -1
	}
	balance(p.nodes, leads, unit, findGroup, func(path []step) bool {
		for _, s := range path { // no two steps change the same group, because each starts at a different leader
			p.assign(groups[s.group], withLeader(groups[s.group].set, s.to), ReasonCount)
			movable[s.from] = slices.DeleteFunc(movable[s.from], func(i int) bool { return i == s.group })
			movable[s.to] = append(movable[s.to], s.group)
			slices.Sort(movable[s.to])
		}
		return true
	})
}
