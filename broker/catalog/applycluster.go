package catalog

import (
	"errors"
	"fmt"
)

func (FoundCluster) kind() Kind { return "found_cluster" }

func (c FoundCluster) apply(t *transition) error {
	switch {
	case t.old.cluster == c.Cluster && c.Cluster != "":
		return nil
	case t.old.cluster != "":
		return fmt.Errorf("catalog: bootstrap cluster %s: %w: %s", c.Cluster, ErrOtherCluster, t.old.cluster)
	case t.old.Streams() != 0:
		return errors.New("catalog: bootstrap cluster: the catalog must be empty; existing streams are imported afterwards")
	case c.Cluster == "" || len(c.Cluster) > maxTextBytes:
		return fmt.Errorf("catalog: bootstrap cluster: id %.40q: must be 1 to %d bytes", c.Cluster, maxTextBytes)
	}
	if err := errors.Join(c.Settings.Validate(), c.Founder.Validate()); err != nil {
		return fmt.Errorf("catalog: bootstrap cluster: %w", err)
	}
	t.next.cluster, t.next.settings, t.next.importing = c.Cluster, c.Settings.withDefaults(), c.Importing
	b := c.Founder
	b.Draining, b.Cordoned, b.Joined = false, false, t.at
	t.setBroker(b)
	for id := range t.next.settings.Groups + 1 {
		t.setGroup(Group{ID: id, Target: []string{b.NodeID}})
	}
	return nil
}

func (ImportStreams) kind() Kind { return "import_streams" }

// apply adds the streams and tombstones that are not present yet. Every Memory and Durable shard is assigned to the
// bootstrap broker, which stored these shards when it ran standalone.
func (c ImportStreams) apply(t *transition) error {
	if !t.old.importing {
		return nil // ignore a retried ImportStreams command that arrives after FinishImport
	}
	if len(t.old.brokers) != 1 {
		return errors.New("catalog: import streams: other brokers have joined")
	}
	for i := range c.Entries {
		e := c.Entries[i]
		if t.next.Lookup(e.Spec.Name) != nil {
			continue
		}
		e.Places = make([]ShardPlace, e.Spec.Shards)
		for node, b := range t.old.brokers {
			for k := range e.Places {
				if e.Spec.Durability == Postgres {
					continue // Postgres shards have no owner
				}
				e.Places[k] = ShardPlace{Owner: node, Instance: b.Instance, Epoch: 1}
			}
		}
		t.setEntry(&e)
	}
	for _, g := range c.Graves {
		if t.next.tombstones.find(g.name.key()) == nil {
			t.addTombstone(g)
			t.result.Changed = true
		}
	}
	if c.Floor > t.next.floor {
		t.next.floor = c.Floor
		t.result.Changed = true
	}
	return nil
}

func (FinishImport) kind() Kind { return "finish_import" }

func (FinishImport) apply(t *transition) error {
	if t.old.importing {
		t.next.importing = false
		t.result.Changed = true
	}
	return nil
}

func (SetSettings) kind() Kind { return "set_settings" }

func (c SetSettings) apply(t *transition) error {
	want, s := t.old.settings, c.Settings
	if s.Groups != 0 && s.Groups != want.Groups {
		return fmt.Errorf("catalog: change settings: %d groups: the group count is %d and changes only by adding groups", s.Groups, want.Groups)
	}
	if s.Replicas != 0 {
		want.Replicas = s.Replicas
	}
	if s.Voters != 0 {
		if existing := want.MetadataVoters(); s.Voters < existing {
			return fmt.Errorf("catalog: change settings: %d voters: the voter count is %d and can only increase", s.Voters, existing)
		} else if s.Voters > existing {
			want.Voters = s.Voters
		}
	}
	if s.MaxStreams != 0 {
		want.MaxStreams = s.MaxStreams
	}
	if s.MaxGraves != 0 {
		want.MaxGraves = s.MaxGraves
	}
	if s.ReserveBlock != 0 {
		want.ReserveBlock = s.ReserveBlock
	}
	if err := want.Validate(); err != nil {
		return fmt.Errorf("catalog: change settings: %w", err)
	}
	if want != t.old.settings {
		t.next.settings = want
		t.result.Changed = true
	}
	return nil
}
