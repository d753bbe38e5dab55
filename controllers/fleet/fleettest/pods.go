package fleettest

import "fmt"

// Start starts a broker. The broker resumes its membership if it still has its data directory, and otherwise joins as a
// new instance. If there is no cluster, the broker bootstraps one unless SetFounding has disabled that.
func (s *Sim) Start(node string) { s.StartIn(node, "") }

// StartIn is like Start, and also sets the broker's zone.
func (s *Sim) StartIn(node, zone string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.disks[node] == 0 {
		s.newDisk(node)
	}
	b := s.brokers[node]
	switch {
	case b == nil && s.id == "" && !s.mayBootstrap:
		return // there is no cluster to join, and bootstrapping is disabled
	case b == nil:
		if s.id == "" {
			s.bootstrap()
		}
		b = &broker{node: node}
		s.brokers[node] = b
	case b.up:
		return
	default: // a stopped member restarts
	}
	b.up, b.zone = true, zone
	b.diskID = s.disks[node]
	for _, g := range s.groups {
		if m := g.member(node); m != nil {
			m.caughtUp = false
		}
	}
	s.electLeaders()
}

// SetVersion sets the release version that a broker reports.
func (s *Sim) SetVersion(node, version string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if b := s.brokers[node]; b != nil {
		b.version = version
	}
}

// Stop stops a broker and keeps its data.
func (s *Sim) Stop(node string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if b := s.brokers[node]; b != nil {
		b.up = false
	}
	s.electLeaders()
}

// Wipe deletes the data of a stopped broker. The cluster ceases to exist once no member has its data.
func (s *Sim) Wipe(node string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.newDisk(node)
	for _, b := range s.brokers {
		if s.disks[b.node] == b.diskID {
			return
		}
	}
	clear(s.brokers)
	clear(s.streams)
	s.id, s.groups = "", nil
}

// newDisk assigns a new, unique data directory to node. s.mu must be held.
func (s *Sim) newDisk(node string) {
	highest := 0
	for _, disk := range s.disks {
		highest = max(highest, disk)
	}
	s.disks[node] = max(highest, s.lastID) + 1
	s.lastID = s.disks[node]
}

// bootstrap creates a cluster. s.mu must be held.
func (s *Sim) bootstrap() {
	s.bootstrapCount++
	s.id = fmt.Sprintf("%s-%d", s.name.Name, s.bootstrapCount)
	for i := range s.groupCount + 1 {
		s.groups = append(s.groups, &group{id: uint32(i)})
	}
}

// anyUp reports whether any broker is running. s.mu must be held.
func (s *Sim) anyUp() bool {
	for _, b := range s.brokers {
		if b.up {
			return true
		}
	}
	return false
}
