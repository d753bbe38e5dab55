package catalog

import (
	"errors"
	"fmt"
	"slices"
)

// PinShard pins an unreplicated shard to its current owner, or removes the pin. Pinning cancels a move in
// progress. To pin a shard to another broker, use BeginMove with CauseManual.
type PinShard struct {
	Name        Name   `json:"name"`
	Incarnation string `json:"incarnation"`
	Shard       uint32 `json:"shard"`
	// Owner is the owner that the proposer observed. If it is empty, the pin is removed and a move in progress continues.
	Owner string `json:"owner,omitempty"`
}

// PinLeader makes a broker the preferred leader of a group until the pin is removed or the broker leaves the group's
// target. The broker must be in the target.
type PinLeader struct {
	Group uint32 `json:"group"`
	Node  string `json:"node,omitempty"` // empty removes the pin
}

func (PinShard) kind() Kind { return "pin_shard" }

func (c PinShard) apply(t *transition) error {
	move := MoveShard{Name: c.Name, Incarnation: c.Incarnation, Shard: c.Shard, To: c.Owner}
	e, old, err := move.findShard(t)
	if err != nil {
		return err
	}
	p := old
	switch {
	case e.Spec.Durability == Postgres:
		return &InvalidError{Name: c.Name, Err: errors.New("a shard stored in PostgreSQL has no owner and cannot be pinned")}
	case c.Owner == "":
	case c.Owner != p.Owner:
		return move.staleError(p)
	default:
		if err := t.checkNotDraining(c.Owner); err != nil {
			return err
		}
		if p.Moving != "" {
			p = p.cancelled()
		}
	}
	if p.Pinned = c.Owner != ""; p != old {
		t.setAssignment(e, c.Shard, p)
	} else {
		t.setResultEntry(e)
	}
	return nil
}

func (PinLeader) kind() Kind { return "pin_leader" }

func (c PinLeader) apply(t *transition) error {
	existing := t.old.groups[c.Group]
	if existing == nil {
		return fmt.Errorf("catalog: pin leader: %w: there is no group %d", ErrPlacement, c.Group)
	}
	if c.Node != "" {
		if err := t.checkNotDraining(c.Node); err != nil {
			return err
		}
		if existing.Pending || !slices.Contains(existing.Target, c.Node) {
			return fmt.Errorf("catalog: pin leader of group %d: %w: broker %q has no replica of the group", c.Group, ErrPlacement, c.Node)
		}
	}
	if existing.Pin != c.Node {
		g := *existing
		g.Pin = c.Node
		t.setGroup(g.withTarget(g.Target))
	}
	return nil
}

// withTarget returns g with a new target. The pinned broker is moved to the front. If it is not among the nodes, the pin
// is removed.
func (g *Group) withTarget(nodes []string) Group {
	out := *g
	out.Target = slices.Clone(nodes)
	if i := slices.Index(nodes, g.Pin); i >= 0 {
		out.Target = slices.Insert(slices.Delete(out.Target, i, i+1), 0, g.Pin)
	} else {
		out.Pin = ""
	}
	return out
}

func (t *transition) checkNotDraining(node string) error {
	b, err := t.knownBroker(node)
	if err == nil && b.Draining {
		return &BrokerError{Node: node, Err: fmt.Errorf("%w: the broker is being drained", ErrPlacement)}
	}
	return err
}
