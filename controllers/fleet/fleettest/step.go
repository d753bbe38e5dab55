package fleettest

import "slices"

// Step does one step of what goes on in the background: each broker that runs catches up, and as many replicas as
// SetSpeed says, and at least one, come a step nearer to where they are to be.
func (s *Sim) Step() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.step(max(1, s.speed))
}

// step is Step. s.mu is held.
func (s *Sim) step(moves int) {
	if len(s.groups) == 0 {
		return
	}
	s.elect()
	if s.groups[0].leader != "" || len(s.groups[0].members) == 0 {
		s.retarget()
	}
	for _, g := range s.groups {
		s.catchUp(g)
	}
	for _, g := range s.groups {
		if moves == 0 {
			break
		}
		if s.move(g) {
			moves--
		}
	}
	for _, x := range s.streams {
		s.moveShards(x)
	}
	s.elect()
}

// moveShards takes what is not replicated from brokers that drain. s.mu is held.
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

// catchUp has the members of a group catch up that run and can. s.mu is held.
func (s *Sim) catchUp(g *group) {
	if g.leader == "" {
		return
	}
	for _, m := range g.members {
		if s.isUp(m.node) && !s.isThere(m) { // it lost its data: it is added anew
			m.disk, m.voter, m.caughtUp = s.brokers[m.node].disk, false, false
			continue
		}
		if s.isThere(m) && !s.faults.behind[m.node] {
			m.caughtUp = true
		}
	}
}

// move does one thing about a group's members and says whether there was one to do. s.mu is held.
func (s *Sim) move(g *group) bool {
	if len(g.members) == 0 { // a new one: nothing has to be copied
		for _, node := range g.target {
			g.members = append(g.members, &member{node: node, disk: s.brokers[node].disk, voter: true, caughtUp: true})
		}
		return len(g.target) > 0
	}
	if g.leader == "" {
		return false // nothing can be decided
	}
	settled := true
	for _, node := range g.target {
		m := g.member(node)
		switch {
		case m == nil && s.isUp(node):
			g.members = append(g.members, &member{node: node, disk: s.brokers[node].disk})
			return true
		case m == nil:
			settled = false
		case !m.voter && m.caughtUp:
			m.voter = true
			return true
		case !m.voter || !m.caughtUp:
			settled = false
		default: // it is what it is to be
		}
	}
	if !settled {
		return false
	}
	for _, m := range slices.Clone(g.members) {
		if !slices.Contains(g.target, m.node) {
			g.drop(m.node)
			return true
		}
	}
	return false
}
