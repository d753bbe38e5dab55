package fleettest

import "fmt"

// Start has a broker run. It comes back as the member that it was if its data directory is the same; otherwise it joins
// as a new one.
func (s *Sim) Start(node string) { s.StartIn(node, "") }

// StartIn has a broker run in a zone.
func (s *Sim) StartIn(node, zone string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.disks[node] == 0 {
		s.newDisk(node)
	}
	b := s.brokers[node]
	switch {
	case b == nil && s.id == "" && !s.founding:
		return // it waits for its cluster
	case b == nil:
		if s.id == "" {
			s.bootstrap()
		}
		b = &broker{node: node}
		s.brokers[node] = b
	case b.up:
		return
	default: // it comes back
	}
	b.up, b.zone = true, zone
	b.disk = s.disks[node]
	for _, g := range s.groups {
		if m := g.member(node); m != nil {
			m.caughtUp = false
		}
	}
	s.elect()
}

// SetVersion says what release a broker is of.
func (s *Sim) SetVersion(node, version string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if b := s.brokers[node]; b != nil {
		b.version = version
	}
}

// Stop has a broker end; its data stays.
func (s *Sim) Stop(node string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if b := s.brokers[node]; b != nil {
		b.up = false
	}
	s.elect()
}

// Wipe has a broker, which must not run, lose its data. A cluster of which no data is left is no more.
func (s *Sim) Wipe(node string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.newDisk(node)
	for _, b := range s.brokers {
		if s.disks[b.node] == b.disk {
			return
		}
	}
	clear(s.brokers)
	clear(s.streams)
	s.id, s.groups = "", nil
}

// newDisk gives a node a data directory that no node has had. s.mu is held.
func (s *Sim) newDisk(node string) {
	highest := 0
	for _, disk := range s.disks {
		highest = max(highest, disk)
	}
	s.disks[node] = max(highest, s.made) + 1
	s.made = s.disks[node]
}

// bootstrap begins a cluster. s.mu is held.
func (s *Sim) bootstrap() {
	s.founded++
	s.id = fmt.Sprintf("%s-%d", s.name.Name, s.founded)
	for i := range s.count + 1 {
		s.groups = append(s.groups, &group{id: uint32(i)})
	}
}

// anyUp says whether there is somebody to talk to. s.mu is held.
func (s *Sim) anyUp() bool {
	for _, b := range s.brokers {
		if b.up {
			return true
		}
	}
	return false
}
