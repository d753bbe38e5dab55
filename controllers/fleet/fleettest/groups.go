package fleettest

import (
	"cmp"
	"slices"
)

type group struct {
	id      uint32
	target  []string // desired replicas, preferred leader first
	members []*member
	leader  string
	term    uint64
}

type member struct {
	node     string
	diskID   int // ID of the data directory that the member joined with; with another directory the member cannot vote
	isVoter  bool
	caughtUp bool
}

func (g *group) member(node string) *member {
	for _, m := range g.members {
		if m.node == node {
			return m
		}
	}
	return nil
}

func (g *group) removeMember(node string) {
	g.members = slices.DeleteFunc(g.members, func(m *member) bool { return m.node == node })
}

// groupSize returns the wanted number of replicas, capped at n brokers. A size above two is rounded down to odd.
func groupSize(want, n int) int {
	n = min(want, n)
	if n > 2 && n%2 == 0 {
		n--
	}
	return n
}

// wantedSize returns the desired number of replicas of g. s.mu must be held.
func (s *Sim) wantedSize(g *group) int {
	if g.id == 0 {
		return groupSize(s.voters, len(s.brokers))
	}
	return groupSize(s.replicas, len(s.brokers))
}

// chooseTargets chooses each group's replicas. It prefers current replicas, then the least loaded brokers, and uses draining
// brokers last. s.mu must be held.
func (s *Sim) chooseTargets() {
	load := map[string]int{}
	for _, g := range s.groups {
		for _, node := range g.target {
			load[node]++
		}
	}
	for _, g := range s.groups {
		old := g.target
		candidates := s.nodes()
		slices.SortStableFunc(candidates, func(a, b string) int {
			rank := func(node string) int {
				switch x := s.brokers[node]; {
				case x.draining && slices.Contains(old, node):
					return 2 // a draining broker keeps its replica only while there is no replacement
				case x.draining || !x.up && !slices.Contains(old, node):
					return 3
				case slices.Contains(old, node):
					return 0
				default:
					return 1
				}
			}
			return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(load[a], load[b]), cmp.Compare(a, b))
		})
		chosen := candidates[:min(s.wantedSize(g), len(candidates))]
		for _, node := range old {
			load[node]--
		}
		for _, node := range chosen {
			load[node]++
		}
		g.target = s.orderTarget(g, chosen)
	}
	s.balanceReplicas(load)
	s.spreadLeaders()
}

// spreadLeaders distributes the preferred leaders evenly among each group's replicas. Otherwise the bootstrap broker would
// lead all groups forever. The metadata group is not affected. s.mu must be held.
func (s *Sim) spreadLeaders() {
	firsts := map[string]int{}
	for _, g := range s.groups {
		if g.id != 0 && len(g.target) > 0 {
			firsts[g.target[0]]++
		}
	}
	for _, g := range s.groups {
		if g.id == 0 || len(g.target) == 0 {
			continue
		}
		least := slices.MinFunc(g.target, func(a, b string) int { return cmp.Compare(firsts[a], firsts[b]) })
		if first := g.target[0]; firsts[first]-firsts[least] > 1 {
			i := slices.Index(g.target, least)
			g.target = slices.Concat(g.target[i:], g.target[:i])
			firsts[first]--
			firsts[least]++
		}
	}
}

// balanceReplicas moves one replica from the most loaded broker to the least loaded. It never moves the metadata group.
// s.mu must be held.
func (s *Sim) balanceReplicas(load map[string]int) {
	var least, most string
	for _, node := range s.nodes() {
		if s.brokers[node].draining || !s.brokers[node].up {
			continue
		}
		if least == "" || load[node] < load[least] {
			least = node
		}
		if most == "" || load[node] > load[most] {
			most = node
		}
	}
	if least == "" || load[most]-load[least] < 2 {
		return
	}
	for _, g := range s.groups {
		if i := slices.Index(g.target, most); g.id != 0 && i >= 0 && !slices.Contains(g.target, least) {
			g.target = slices.Clone(g.target)
			g.target[i] = least
			return
		}
	}
}

// orderTarget returns chosen in the order for g.target. It rotates the nodes by group ID to spread leaders, but keeps
// g's preferred leader first. s.mu must be held.
func (s *Sim) orderTarget(g *group, chosen []string) []string {
	out := slices.Sorted(slices.Values(chosen))
	if len(out) == 0 {
		return out
	}
	i := int(g.id) % len(out)
	if len(g.target) > 0 {
		if j := slices.Index(out, g.target[0]); j >= 0 {
			i = j
		}
	}
	return slices.Concat(out[i:], out[:i])
}

// electLeaders removes leaders that can no longer lead and elects new ones where possible. s.mu must be held.
func (s *Sim) electLeaders() {
	for _, g := range s.groups {
		if g.leader != "" && s.canLead(g, g.leader) && s.hasMajority(g) && !s.faults.leaderless[g.id] {
			continue
		}
		g.leader = ""
		if !s.hasMajority(g) || s.faults.leaderless[g.id] {
			continue
		}
		nodes := slices.Clone(g.target)
		for _, m := range g.members {
			nodes = append(nodes, m.node)
		}
		// Prefer a caught-up voter, but elect a lagging voter if there is none. That is safe, because any majority has
		// all committed entries.
		for _, caughtUp := range []bool{true, false} {
			for _, node := range nodes {
				if g.leader == "" && s.canLead(g, node) && (g.member(node).caughtUp || !caughtUp) {
					g.leader = node
					g.term++
				}
			}
		}
	}
}

// canLead reports whether node is a live voter of g. s.mu must be held.
func (s *Sim) canLead(g *group, node string) bool {
	m := g.member(node)
	return m != nil && m.isVoter && s.isLive(m)
}

// hasMajority reports whether a majority of g's voters is live. s.mu must be held.
func (s *Sim) hasMajority(g *group) bool {
	voters, up := 0, 0
	for _, m := range g.members {
		if m.isVoter {
			voters++
			if s.isLive(m) {
				up++
			}
		}
	}
	return voters > 0 && up > voters/2
}

// isLive reports whether a member's broker is running with the member's original data directory. s.mu must be held.
func (s *Sim) isLive(m *member) bool {
	return s.isUp(m.node) && s.brokers[m.node].diskID == m.diskID
}

// isUp reports whether a broker is running. s.mu must be held.
func (s *Sim) isUp(node string) bool {
	b := s.brokers[node]
	return b != nil && b.up
}
