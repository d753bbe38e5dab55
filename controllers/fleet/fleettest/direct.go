package fleettest

import "felix.dev/felix/broker/admin"

// Made returns the named stream and reports whether it exists. The call does not appear in Counts.
func (s *Sim) Made(name admin.Name) (admin.Stream, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	x := s.streams[name.String()]
	if x == nil {
		return admin.Stream{}, false
	}
	return s.streamStatus(x), true
}

// Make creates a stream, bypassing the operator.
func (s *Sim) Make(spec admin.StreamSpec) (admin.Stream, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	created, _, err := s.create(spec)
	return created, err
}

// Change updates a stream, bypassing the operator.
func (s *Sim) Change(name admin.Name, change admin.StreamChange) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, err := s.update(name, change)
	return err
}

// Drop deletes a stream, bypassing the operator.
func (s *Sim) Drop(name admin.Name) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.streams, name.String())
}

// Publish adds records to a shard's counters, if the shard exists.
func (s *Sim) Publish(name admin.Name, shard int, records uint64, bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if x := s.streams[name.String()]; x != nil && shard < len(x.records) {
		x.records[shard] += records
		x.bytes[shard] += bytes
	}
}
