package catalog

import (
	"fmt"
	"slices"
)

// fileCluster is the cluster state, which was added in format version 2.
type fileCluster struct {
	ID        string       `json:"id,omitempty"` // empty until the cluster is bootstrapped
	Index     uint64       `json:"index"`
	Version   uint64       `json:"version"`
	Importing bool         `json:"importing,omitempty"`
	Settings  Settings     `json:"settings"`
	Brokers   []Broker     `json:"brokers"`           // ordered by node id
	Removed   []instanceID `json:"removed,omitempty"` // oldest first
	Groups    []Group      `json:"groups"`            // ordered by id
	Deleted   []string     `json:"buried,omitempty"`  // incarnations of deleted streams, oldest first

	Rebalancing Rebalancing `json:"rebalancing,omitzero"` // added in file version 8
}

// clusterToFile returns the cluster part of a state, or nil for a standalone broker.
func clusterToFile(s *State) *fileCluster {
	if s.cluster == "" && s.index == 0 {
		return nil
	}
	return &fileCluster{
		ID: s.cluster, Index: s.index, Version: s.version, Importing: s.importing, Settings: s.settings,
		Brokers: s.Brokers(), Removed: s.removedInstances, Groups: s.Groups(), Deleted: s.deletedIncarnations.list(),
		Rebalancing: s.rebalancing,
	}
}

// clusterFromFile copies the cluster state into s and checks its consistency.
func clusterFromFile(f *fileCluster, s *State) error {
	if f == nil {
		f = &fileCluster{}
	}
	if err := f.Settings.Validate(); err != nil {
		return err
	}
	s.cluster, s.index, s.version, s.importing, s.settings = f.ID, f.Index, f.Version, f.Importing, f.Settings
	s.removedInstances, s.rebalancing = f.Removed, f.Rebalancing
	for _, incarnation := range f.Deleted {
		s.deletedIncarnations = s.deletedIncarnations.push(incarnation, incarnation)
	}
	for _, b := range f.Brokers {
		if err := b.Validate(); err != nil {
			return fmt.Errorf("broker %q: %w", b.NodeID, err)
		}
		if s.brokers[b.NodeID] != nil {
			return fmt.Errorf("broker %q is listed twice", b.NodeID)
		}
		if s.brokers == nil {
			s.brokers = make(map[string]*Broker)
		}
		s.brokers[b.NodeID] = &b
	}
	for _, g := range f.Groups {
		if g.ID > f.Settings.Groups || s.groups[g.ID] != nil {
			return fmt.Errorf("group %d is listed twice or out of range for %d groups", g.ID, f.Settings.Groups)
		}
		if g.Pending && len(g.Target) != len(g.Members) || g.Pin != "" && slices.Index(g.Target, g.Pin) != 0 {
			return fmt.Errorf("group %d has the invalid target %q", g.ID, g.Target)
		}
		if s.groups == nil {
			s.groups = make(map[uint32]*Group)
		}
		s.groups[g.ID] = &g
	}
	if f.ID != "" && (len(s.brokers) == 0 || len(s.groups) != int(f.Settings.Groups)+1) {
		return fmt.Errorf("invalid cluster with %d brokers and %d groups", len(s.brokers), len(s.groups))
	}
	for e := range s.All() {
		if err := s.checkAssignments(e); err != nil {
			return fmt.Errorf("stream %s: %w", e.Spec.Name, err)
		}
	}
	return nil
}

// checkAssignments rejects an entry with missing or invalid shard assignments, or with cluster-only fields in
// a standalone catalog.
func (s *State) checkAssignments(e *Entry) error {
	if s.cluster == "" {
		if e.Spec.Durability == Quorum || e.Places != nil || e.Deleting || e.Ends != nil {
			return fmt.Errorf("cluster fields in a standalone catalog (durability %s, %d assignments)", e.Spec.Durability, len(e.Places))
		}
		return nil
	}
	invalid := slices.ContainsFunc(e.Places, func(p ShardPlace) bool {
		if e.Spec.Durability == Postgres {
			return p != ShardPlace{}
		}
		return (p.Group != 0) != (e.Spec.Durability == Quorum) || p.Group > s.settings.Groups || (p.Group == 0) != (p.Owner != "")
	})
	if invalid || len(e.Places) != int(e.Spec.Shards) {
		return fmt.Errorf("invalid assignments (%d for %d shards, durability %s): %+v", len(e.Places), e.Spec.Shards, e.Spec.Durability, e.Places)
	}
	return nil
}
