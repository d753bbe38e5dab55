package catalog

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// State is the full contents of a standalone broker's or a cluster's catalog. It is immutable; Apply returns a
// new State. Values returned by its methods share its slices, which must not be modified.
type State struct {
	streams streamIndex
	// tombstones has one item for each deleted stream whose name has not been reused. See addTombstone for eviction.
	tombstones fifo[tombstone]
	// floor is the first offset of a new stream whose name has no tombstone. Evicting a tombstone raises floor to at
	// least that tombstone's offsets, so they are never reused.
	floor         uint64
	compactTopics bool // set by Finalize.CompactTopics
	// finalized is the format version set by the latest Finalize command.
	finalized   int
	kafkaGroups kafkaGroupIndex
	revocations revocationIndex

	// The remaining fields are zero on a standalone broker.

	index               uint64 // log index of the last applied command
	version             uint64 // log index of the last command that changed the state
	cluster             string // cluster id
	importing           bool
	settings            Settings
	brokers             map[string]*Broker // by node id
	removedInstances    []instanceID       // instances that cannot rejoin, oldest first
	groups              map[uint32]*Group
	rebalancing         Rebalancing
	deletedIncarnations fifo[string] // incarnations of deleted streams, oldest first
}

// instanceID identifies one data directory of a broker.
type instanceID struct {
	Node     string `json:"node"`
	Instance string `json:"instance"`
}

// A cluster remembers only this many removed instances and deleted incarnations, and forgets the oldest first.
const (
	maxRemovedInstances    = 256
	maxDeletedIncarnations = 4096
)

// New returns an empty state.
func New() *State { return &State{} }

// Cluster returns the cluster's id, or "" if the broker is standalone or the cluster is not bootstrapped yet.
func (s *State) Cluster() string { return s.cluster }

// Importing reports whether the bootstrap broker is still importing its streams. Until it finishes, streams
// cannot be created, updated or deleted.
func (s *State) Importing() bool { return s.importing }

// Settings returns the cluster's settings.
func (s *State) Settings() Settings { return s.settings }

// Index returns the log index of the last applied command, including a rejected command.
func (s *State) Index() uint64 { return s.index }

// Version returns the log index of the last command that changed the state. It ignores StoreKafkaGroups, so that
// rebalances wake no reconciler.
func (s *State) Version() uint64 { return s.version }

// Broker returns the broker that is registered under a node id, or false if there is none.
func (s *State) Broker(node string) (Broker, bool) {
	b := s.brokers[node]
	if b == nil {
		return Broker{}, false
	}
	return *b, true
}

// Brokers returns all registered brokers, sorted by node id.
func (s *State) Brokers() []Broker {
	out := make([]Broker, 0, len(s.brokers))
	for _, b := range s.brokers {
		out = append(out, *b)
	}
	slices.SortFunc(out, func(a, b Broker) int { return cmp.Compare(a.NodeID, b.NodeID) })
	return out
}

// WasRemoved reports whether a broker instance is among the last maxRemovedInstances that were removed or replaced.
// Such an instance must no longer act as a member.
func (s *State) WasRemoved(node, instance string) bool {
	return slices.Contains(s.removedInstances, instanceID{node, instance})
}

// Group returns the Raft group with the given id, or false if there is none.
func (s *State) Group(id uint32) (Group, bool) {
	g := s.groups[id]
	if g == nil {
		return Group{}, false
	}
	return *g, true
}

// Groups returns all groups, including the metadata group, sorted by id.
func (s *State) Groups() []Group {
	out := make([]Group, 0, len(s.groups))
	for _, id := range slices.Sorted(maps.Keys(s.groups)) {
		out = append(out, *s.groups[id])
	}
	return out
}

// Get returns a stream's entry, or ErrNotFound.
func (s *State) Get(n Name) (Entry, error) {
	e := s.Lookup(n)
	if e == nil {
		return Entry{}, fmt.Errorf("catalog: %s: %w", n.Describe(), ErrNotFound)
	}
	return *e, nil
}

// List returns all streams and caches, ordered by name.
func (s *State) List() []Entry {
	out := make([]Entry, 0, s.Streams())
	for e := range s.All() {
		out = append(out, *e)
	}
	return out
}

// Streams returns the number of streams and caches, including those that are being deleted.
func (s *State) Streams() int { return s.streams.byName.len }

// Buried reports whether an incarnation is among the last maxDeletedIncarnations that this cluster deleted. If so, its
// data can be removed. The data of an incarnation that is merely unknown must not be removed.
func (s *State) Buried(incarnation string) bool {
	return s.deletedIncarnations.find(incarnation) != nil
}
