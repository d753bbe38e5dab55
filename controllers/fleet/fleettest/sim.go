package fleettest

import (
	"maps"
	"slices"
	"sync"

	"k8s.io/apimachinery/pkg/types"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/fleet"
)

// Sim is a simulated cluster. It is safe for concurrent use.
type Sim struct {
	name types.NamespacedName

	mu             sync.Mutex
	id             string // cluster ID; empty before bootstrap and after all data is lost
	bootstrapCount int    // number of bootstraps so far
	mayBootstrap   bool   // whether a broker that finds no cluster bootstraps one
	replicas       int    // replication factor
	voters         int    // desired number of metadata voters
	groupCount     int    // number of Raft groups, excluding the metadata group
	movesPerStep   int    // replica moves per step; if 0, ClusterStatus does not advance the simulation
	brokers        map[string]*broker
	groups         []*group              // metadata group first; empty before bootstrap
	disks          map[string]int        // ID of each node's data directory, which outlives its pod
	streams        map[string]*stream    // streams by full name
	lastID         int                   // last ID assigned to a stream incarnation or data directory
	format         *admin.FormatVersions // format versions; the value is replaced, never modified
	rebalance      *admin.Rebalance      // nil for a release without rebalancing
	faults         faults
	counts         Counts
}

type broker struct {
	node     string
	diskID   int
	up       bool
	draining bool
	zone     string
	version  string
	facts    admin.BrokerFacts
}

var _ fleet.Cluster = (*Sim)(nil)

func newSim(name types.NamespacedName) *Sim {
	return &Sim{
		name: name, mayBootstrap: true, replicas: 3, voters: 3, groupCount: 8, movesPerStep: 64,
		brokers: map[string]*broker{}, disks: map[string]int{}, streams: map[string]*stream{},
		faults: faults{lagging: map[string]bool{}, leaderless: map[uint32]bool{}, callErrors: map[string]error{}},
		counts: Counts{Calls: map[string]int{}},
	}
}

// Configure sets the replication factor, group count and voter count for bootstrap. It does not affect an existing cluster.
func (s *Sim) Configure(replicas, groups, voters int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.id == "" {
		s.replicas, s.groupCount, s.voters = replicas, groups, voters
	}
}

// SetFounding sets whether a broker that finds no cluster bootstraps one. The default is true.
func (s *Sim) SetFounding(allowed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mayBootstrap = allowed
}

// SetSpeed limits the membership changes in each step. At 0, ClusterStatus no longer advances the simulation.
func (s *Sim) SetSpeed(replicas int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.movesPerStep = replicas
}

// ID returns the cluster ID, or "" if there is no cluster.
func (s *Sim) ID() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.id
}

// Peek returns the cluster's status. Unlike ClusterStatus, it does not appear in Counts, does not advance the
// simulation and never fails.
func (s *Sim) Peek() admin.ClusterStatus {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.status()
}

// Nodes returns the sorted node IDs of the cluster's members.
func (s *Sim) Nodes() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.nodes()
}

func (s *Sim) nodes() []string { return slices.Sorted(maps.Keys(s.brokers)) }

// SetFacts sets the host information that a broker reports until it is removed.
func (s *Sim) SetFacts(node string, facts admin.BrokerFacts) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if b := s.brokers[node]; b != nil {
		b.facts = facts
	}
}
