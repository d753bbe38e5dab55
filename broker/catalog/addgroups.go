package catalog

import (
	"fmt"
	"slices"
)

// AddGroups raises the number of data groups. Each new group starts with all of its voters, so that it never depends on
// a single broker. The voters bootstrap the group with the same configuration, which is its Members while it is Pending.
type AddGroups struct {
	Groups uint32 `json:"groups"` // the new number of data groups
	// Seeds are the node ids of the brokers that receive the new groups' replicas, in rotation.
	Seeds []string `json:"seeds"`
}

func (AddGroups) kind() Kind { return "add_groups" }

func (c AddGroups) apply(t *transition) error {
	have := t.old.settings.Groups
	switch {
	case c.Groups < have:
		return fmt.Errorf("catalog: add groups: %d groups: the group count is %d and can only increase", c.Groups, have)
	case c.Groups > MaxDataGroups:
		return fmt.Errorf("catalog: add groups: %d groups: must be at most %d", c.Groups, MaxDataGroups)
	case c.Groups == have:
		return nil
	case t.old.importing:
		return ErrImporting
	case len(c.Seeds) == 0:
		return fmt.Errorf("catalog: add groups: %w: no broker is given to bootstrap the groups", ErrPlacement)
	}
	for i, node := range c.Seeds {
		if err := t.checkNotDraining(node); err != nil {
			return err
		}
		if slices.Contains(c.Seeds[:i], node) {
			return fmt.Errorf("catalog: add groups: %w: broker %q is listed twice", ErrPlacement, node)
		}
	}
	voters := min(t.old.settings.Replicas, len(c.Seeds))
	if voters > 2 && voters%2 == 0 { // an even count tolerates no additional failure
		voters--
	}
	for i := range c.Groups - have {
		g := Group{ID: have + 1 + i, Pending: true}
		for k := range voters {
			b := t.old.brokers[c.Seeds[(int(i)+k)%len(c.Seeds)]]
			g.Target, g.Members = append(g.Target, b.NodeID), append(g.Members, Member{Node: b.NodeID, Instance: b.Instance, Voter: true})
		}
		t.setGroup(g)
	}
	t.next.settings.Groups = c.Groups
	return nil
}
