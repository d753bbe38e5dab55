package fleettest

import "slices"

// Step advances background work. Running brokers catch up, and each group makes at most one membership change. SetSpeed
// limits the total number of changes, but one change is always allowed.
func (s *Sim) Step() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.step(max(1, s.movesPerStep))
}

// step implements Step. s.mu must be held.
func (s *Sim) step(moves int) {
	if len(s.groups) == 0 {
		return
	}
	s.electLeaders()
	if s.groups[0].leader != "" || len(s.groups[0].members) == 0 {
		s.chooseTargets()
	}
	for _, g := range s.groups {
		s.catchUp(g)
	}
	for _, g := range s.groups {
		if moves == 0 {
			break
		}
		if s.changeMembership(g) {
			moves--
		}
	}
	for _, x := range s.streams {
		s.moveShards(x)
	}
	s.electLeaders()
}

// moveShards moves unreplicated shards off draining brokers. s.mu must be held.
func (s *Sim) moveShards(x *stream) {
	for i, owner := range x.owners {
		if b := s.brokers[owner]; b == nil || !b.draining || !b.up {
			continue
		}
		for _, node := range s.nodes() {
			if b := s.brokers[node]; b.up && !b.draining {
				x.owners[i] = node
				break
			}
		}
	}
}

// catchUp brings the live members of g in sync, unless a fault prevents it. s.mu must be held.
func (s *Sim) catchUp(g *group) {
	if g.leader == "" {
		return
	}
	for _, m := range g.members {
		if s.isUp(m.node) && !s.isLive(m) { // the broker lost its data and rejoins as a learner
			m.diskID, m.isVoter, m.caughtUp = s.brokers[m.node].diskID, false, false
			continue
		}
		if s.isLive(m) && !s.faults.lagging[m.node] {
			m.caughtUp = true
		}
	}
}

// changeMembership makes one membership change towards g's target and reports whether it did. s.mu must be held.
func (s *Sim) changeMembership(g *group) bool {
	if len(g.members) == 0 { // a new group has no data to copy
		for _, node := range g.target {
			g.members = append(g.members, &member{node: node, diskID: s.brokers[node].diskID, isVoter: true, caughtUp: true})
		}
		return len(g.target) > 0
	}
	if g.leader == "" {
		return false // membership changes need a leader
	}
	settled := true
	for _, node := range g.target {
		m := g.member(node)
		switch {
		case m == nil && s.isUp(node):
			g.members = append(g.members, &member{node: node, diskID: s.brokers[node].diskID})
			return true
		case m == nil:
			settled = false
		case !m.isVoter && m.caughtUp:
			m.isVoter = true
			return true
		case !m.isVoter || !m.caughtUp:
			settled = false
		default: // already a caught-up voter
		}
	}
	if !settled {
		return false
	}
	for _, m := range slices.Clone(g.members) {
		if !slices.Contains(g.target, m.node) {
			g.removeMember(m.node)
			return true
		}
	}
	return false
}
