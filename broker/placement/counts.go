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
		if g.fixed || g.copying && g.usage.Bytes >= smallCopy || set[0] == from && p.leaderFixed(g) {
			return nil
		}
		// A replica on a full broker limits the whole group. It moves first, or it may move to the broker that another left.
		if !p.isFull(from) && slices.ContainsFunc(set, p.isFull) {
			return nil
		}
		if out := p.replace(set, from, to); out != nil && p.capacity.fits(to, g.unit, g.usage, true) && p.capacity.hasHeadroom(to, g.usage) {
			return out
		}
		return nil
	}
	held := make(map[string][]int) // indexes of each broker's groups, in order
	for i, g := range groups {
		for _, node := range g.set {
			held[node] = append(held[node], i)
		}
	}
	// A broker that has not reported its free space could receive only small groups, which would not spread the load.
	anyLarge := slices.ContainsFunc(groups, func(g *groupPlan) bool { return g.usage.Bytes >= smallCopy })
	// mayEnter reports whether any replica of a broker may move to another zone. The answers are cached, because the
	// search asks for every pair of brokers, and usually no replica may.
	enters := make(map[[2]string]bool)
	mayEnter := func(from, zone string) bool {
		ok, known := enters[[2]string{from, zone}]
		if !known {
			ok = slices.ContainsFunc(held[from], func(i int) bool {
				return p.countInZone(groups[i].set, zone) < p.countInZone(groups[i].set, p.zone[from])
			})
			enters[[2]string{from, zone}] = ok
		}
		return ok
	}
	findGroup := func(from, to string) int {
		if p.down[to] || anyLarge && !p.load.measured(to) || p.zone[from] != p.zone[to] && !mayEnter(from, p.zone[to]) {
			return -1
		}
		last := -1
		for _, i := range held[from] {
			g := groups[i]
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
			s.group = p.bestReplica(s, held, func(g *groupPlan) bool { return moved(g, g.set, s.from, s.to) != nil })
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
		for _, s := range slices.Backward(path) {
			held[s.from] = slices.DeleteFunc(held[s.from], func(i int) bool { return i == s.group })
			held[s.to] = append(held[s.to], s.group)
			slices.Sort(held[s.to])
			if p.zone[s.from] != p.zone[s.to] {
				clear(enters)
			}
			maps.DeleteFunc(enters, func(key [2]string, _ bool) bool { return key[0] == s.from || key[0] == s.to })
		}
		for i, set := range next {
			p.assign(groups[i], set, ReasonCount)
		}
		return true
	})
}

// bestReplica returns the group with which a step evens out the storage of its two brokers the most. It avoids
// returning a replica to a broker that it left recently.
func (p *planner) bestReplica(s *step, held map[string][]int, allowed func(*groupPlan) bool) int {
	if len(p.load.Units) == 0 {
		return s.group
	}
	groups := p.dataGroups()
	var gap int64
	for _, i := range held[s.from] {
		gap += storageWeight(groups[i].usage)
	}
	for _, i := range held[s.to] {
		gap -= storageWeight(groups[i].usage)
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
	best, least := s.group, distance(groups[s.group])
	for _, i := range held[s.from] {
		if g := groups[i]; g.set[0] != s.from && distance(g) < least && allowed(g) {
			best, least = i, distance(g)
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
	// While traffic pauses, a broker that it had overloaded must not collect leaderships that it would have to give up again.
	var relieved map[string]bool
	if !p.busy && !p.requested {
		relieved = p.v.History.formerLeaders()
	}
	findGroup := func(from, to string) int {
		if relieved[to] {
			return -1
		}
		for _, i := range movable[from] {
			if g := groups[i]; slices.Contains(g.set, to) && !slices.Contains(p.load.Brokers[to].Unloaded, g.unit) {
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
