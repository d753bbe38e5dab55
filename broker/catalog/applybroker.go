package catalog

import (
	"fmt"
	"slices"
)

func (RegisterBroker) kind() Kind { return "register_broker" }

func (c RegisterBroker) apply(t *transition) error {
	b := c.Broker
	if err := b.Validate(); err != nil {
		return &BrokerError{Node: b.NodeID, Err: err}
	}
	if t.old.WasRemoved(b.NodeID, b.Instance) {
		return &BrokerError{Node: b.NodeID, Err: ErrRemoved}
	}
	b.Draining, b.Cordoned, b.Joined = false, false, t.at
	existing := t.old.brokers[b.NodeID]
	switch {
	case existing == nil:
		if t.old.importing {
			return &BrokerError{Node: b.NodeID, Err: ErrImporting}
		}
		if len(t.old.brokers) >= MaxBrokers {
			return &BrokerError{Node: b.NodeID, Err: fmt.Errorf("%w (%d)", ErrFull, MaxBrokers)}
		}
	case existing.Instance == b.Instance:
		b.Draining, b.Cordoned, b.Joined = existing.Draining, existing.Cordoned, existing.Joined
		if b == *existing {
			return nil
		}
	case existing.Instance != c.Replaces:
		return &BrokerError{Node: b.NodeID, Err: fmt.Errorf("%w (%s)", ErrNodeTaken, existing.Instance)}
	default: // a new instance replaces the registered one
		b.Draining, b.Cordoned = existing.Draining, existing.Cordoned
		t.markRemoved(existing.NodeID, existing.Instance)
		t.replaceInstance(existing, b.Instance)
	}
	t.setBroker(b)
	return nil
}

// replaceInstance assigns the Memory shards of a replaced instance to the new instance, because a Memory shard loses
// its records on any restart anyway. Durable shards remain assigned to the old instance, and are therefore reported as
// lost.
func (t *transition) replaceInstance(old *Broker, instance string) {
	for e := range t.old.All() {
		if e.Spec.Durability != Memory {
			continue
		}
		var moved []ShardPlace
		for i, p := range e.Places {
			if p.Owner == old.NodeID && p.Instance == old.Instance {
				if moved == nil {
					moved = slices.Clone(e.Places)
				}
				moved[i].Instance = instance
				moved[i].Epoch++
			}
		}
		if moved != nil {
			changed := *e
			changed.Places = moved
			t.setEntry(&changed)
		}
	}
}

func (SetDraining) kind() Kind { return "set_draining" }

func (c SetDraining) apply(t *transition) error { return t.setMaintenance(c.Node, c.Draining, false) }

func (t *transition) setMaintenance(node string, draining, cordoned bool) error {
	b, err := t.knownBroker(node)
	if err != nil {
		return err
	}
	if b.Draining != draining || b.Cordoned != cordoned {
		changed := *b
		changed.Draining, changed.Cordoned = draining, cordoned
		t.setBroker(changed)
	}
	return nil
}

func (RemoveBroker) kind() Kind { return "remove_broker" }

func (c RemoveBroker) apply(t *transition) error {
	b := t.old.brokers[c.Node]
	isRemoved := func(x instanceID) bool {
		return x.Node == c.Node && (x.Instance == c.Instance || c.Instance == "" && b == nil)
	}
	switch {
	case slices.ContainsFunc(t.old.removedInstances, isRemoved):
		return nil
	case b == nil, c.Instance != "" && b.Instance != c.Instance:
		return &BrokerError{Node: c.Node, Err: ErrNoBroker}
	}
	h := t.old.Holdings(c.Node)
	if len(h.Groups) > 0 || h.Shards > 0 && !c.Force {
		return h
	}
	for e := range t.old.Unsettled() { // cancel migrations to the removed broker
		if i := slices.IndexFunc(e.Places, func(p ShardPlace) bool { return p.Moving == c.Node }); i >= 0 {
			changed := *e
			changed.Places = slices.Clone(e.Places)
			for ; i < len(changed.Places); i++ {
				if changed.Places[i].Moving == c.Node {
					changed.Places[i] = changed.Places[i].withoutMove()
				}
			}
			t.setEntry(&changed)
		}
	}
	t.markRemoved(b.NodeID, b.Instance)
	t.removeBroker(b.NodeID)
	return nil
}

// Holdings returns the assignments that prevent a broker's removal: the groups whose members or target include the
// broker, and the unreplicated shards that the broker owns or is receiving. Being a learner of the metadata group does
// not count. The result is never nil, even if there are no such assignments.
func (s *State) Holdings(node string) *HoldsError {
	h := &HoldsError{Node: node, Shards: s.ShardsOwnedBy(node)}
	for _, g := range s.Groups() {
		member := slices.ContainsFunc(g.Members, func(m Member) bool {
			return m.Node == node && (m.Voter || g.ID != MetadataGroup)
		})
		if member || slices.Contains(g.Target, node) {
			h.Groups = append(h.Groups, g.ID)
		}
	}
	for e := range s.Unsettled() {
		for _, p := range e.Places {
			if p.Owner != node && p.Moving == node {
				h.Shards++
			}
		}
	}
	return h
}
