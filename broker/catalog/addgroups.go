package catalog

import (
	"fmt"
	"slices"
)

// AddGroups raises the number of data groups. Each new group is Pending on one broker, which bootstraps it.
//
// Two brokers must never bootstrap the same group. The target of a pending group therefore changes only when its broker
// is removed from the cluster. The group accepts no shards while it is Forming.
type AddGroups struct {
	Groups uint32 `json:"groups"` // the new number of data groups
	// Seeds are the node ids of the brokers that bootstrap the new groups, in rotation.
	Seeds []string `json:"seeds"`
}

func (AddGroups) kind() Kind { return "add_groups" }

func (c AddGroups) apply(t *transition) error {
	have := t.old.settings.Groups
	switch {
	case c.Groups < have:
		return fmt.Errorf("catalog: add groups: %d groups: the group count is %d and can only increase", c.Groups, have)
	case c.Groups > MaxGroups:
		return fmt.Errorf("catalog: add groups: %d groups: must be at most %d", c.Groups, MaxGroups)
	case c.Groups == have:
		return nil
	case t.old.importing:
		return ErrImporting
	case len(c.Seeds) == 0:
		return fmt.Errorf("catalog: add groups: %w: no broker is given to bootstrap the groups", ErrPlacement)
	}
	for i := range c.Groups - have {
		node := c.Seeds[int(i)%len(c.Seeds)]
		if err := t.checkNotDraining(node); err != nil {
			return err
		}
		t.setGroup(Group{ID: have + 1 + i, Target: []string{node}, Pending: true, Forming: true})
	}
	t.next.settings.Groups = c.Groups
	return nil
}

// reseedGroups assigns the pending groups of a removed broker to another broker, preferably a non-draining one.
func (t *transition) reseedGroups(removed string) {
	brokers := t.next.Brokers()
	for _, g := range t.old.Groups() {
		if g.Pending && g.Target[0] == removed {
			i := max(0, slices.IndexFunc(brokers, func(b Broker) bool { return !b.Draining }))
			g.Target = []string{brokers[i].NodeID}
			t.setGroup(g)
		}
	}
}

// isReplicated reports whether members include two voters, or one if the cluster cannot have more.
func (s *State) isReplicated(members []Member) bool {
	voters, available := 0, 0
	for _, m := range members {
		if m.Voter {
			voters++
		}
	}
	for _, b := range s.brokers {
		if !b.Draining {
			available++
		}
	}
	return voters >= min(2, s.settings.Replicas, available)
}

// checkReporter rejects a report from a leader that must not define the group's membership. The leader of a pending
// group must be the broker that is assigned to bootstrap it. A delayed report from a removed instance could describe a
// bootstrap that another instance has since repeated. Earlier releases accept such a report, so it is rejected only once
// their format versions are excluded.
func (t *transition) checkReporter(g *Group, c ReportGroup) error {
	removed := t.old.finalized >= VersionRebalancing && slices.ContainsFunc(c.Members, func(m Member) bool {
		return m.Node == c.Leader && t.old.WasRemoved(m.Node, m.Instance) && len(c.Members) == 1
	})
	if removed || g.Pending && (c.Leader != g.Target[0] || len(c.Members) == 0) {
		return fmt.Errorf("catalog: report group %d: %w: broker %q is not assigned to it", c.ID, ErrStale, c.Leader)
	}
	return nil
}
