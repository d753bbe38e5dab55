package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"felix.dev/felix/broker/quorum"
)

// machines are the state machines of one broker's groups.
type machines struct {
	mu      sync.Mutex
	by      map[uint32]*sum
	removed []uint32
}

func (m *machines) create(group uint32) (quorum.Machine, func(quorum.Leadership), error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.by[group] = &sum{}
	return m.by[group], nil, nil
}

func (m *machines) stopped(_ context.Context, group uint32, removed bool) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.by, group)
	if removed {
		m.removed = append(m.removed, group)
	}
	return nil
}

// sum returns a group's count, or -1 if there is no replica.
func (m *machines) sum(group uint32) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	if s := m.by[group]; s != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		return len(s.seen)
	}
	return -1
}

func (m *machines) groups() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.by)
}

// sum is a state machine that counts entries. A proposal retried after an unknown outcome counts once. An
// entry that is applied twice counts twice.
type sum struct {
	mu   sync.Mutex
	seen map[string]bool
	last uint64 // last applied index
}

func (s *sum) set(index uint64, data []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seen, s.last = make(map[string]bool), index
	for what := range strings.FieldsSeq(string(data)) {
		s.seen[what] = true
	}
	return nil
}

// Recover implements quorum.Machine.
func (s *sum) Recover(data []byte) error { return s.set(0, data) }

// Restore implements quorum.Machine.
func (s *sum) Restore(index uint64, data []byte, _ quorum.Server) error { return s.set(index, data) }

// Apply implements quorum.Machine.
func (s *sum) Apply(index, _ uint64, data []byte) any {
	s.mu.Lock()
	defer s.mu.Unlock()
	if index <= s.last {
		s.seen[fmt.Sprintf("entry-%d-again", index)] = true
	}
	s.seen[string(data)], s.last = true, index
	return len(s.seen)
}

// Snapshot implements quorum.Machine.
func (s *sum) Snapshot() (quorum.Snapshot, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return sumSnapshot(strings.Join(slices.Collect(maps.Keys(s.seen)), " ")), nil
}

type sumSnapshot string

// Persist implements quorum.Snapshot.
func (s sumSnapshot) Persist() ([]byte, error) { return []byte(s), nil }

// Release implements quorum.Snapshot.
func (sumSnapshot) Release() {}
