package catalog

import (
	"cmp"
	"fmt"
	"slices"
)

func (SealStream) kind() Kind { return "seal_stream" }

func (c SealStream) apply(t *transition) error {
	existing, err := t.streamToDelete(c.Name, c.Incarnation)
	if existing == nil || err != nil {
		return err
	}
	if existing.Deleting {
		t.setResultEntry(existing)
		return nil
	}
	if err := c.If.Holds(existing); err != nil {
		return fmt.Errorf("catalog: delete %s: %w", c.Name.Describe(), err)
	}
	e := *existing
	e.Deleting = true
	for i := range e.Places {
		if e.Places[i].Moving != "" {
			e.Places = slices.Clone(e.Places)
			e.Places[i] = e.Places[i].withoutMove()
		}
	}
	t.setEntry(&e)
	t.setResultEntry(&e)
	return nil
}

// streamToDelete returns the stream that a deletion refers to. It returns nil and no error if that incarnation
// is already deleted.
func (t *transition) streamToDelete(n Name, incarnation string) (*Entry, error) {
	existing := t.old.Lookup(n)
	if existing != nil && (incarnation == "" || existing.Incarnation == incarnation) {
		return existing, nil
	}
	if incarnation != "" && t.old.Buried(incarnation) {
		return nil, nil
	}
	return nil, fmt.Errorf("catalog: delete %s: %w", n.Describe(), ErrNotFound)
}

func (ReportEnds) kind() Kind { return "report_ends" }

func (c ReportEnds) apply(t *transition) error {
	existing, err := t.streamToDelete(c.Name, c.Incarnation)
	if existing == nil || err != nil {
		return err
	}
	if !existing.Deleting {
		return &InvalidError{Name: c.Name, Err: fmt.Errorf("final offsets reported for a stream that is not being deleted")}
	}
	e := *existing
	e.Ends = slices.Clone(existing.Ends)
	for _, r := range c.Ends {
		if r.Shard >= e.Spec.Shards {
			return &InvalidError{Name: c.Name, Err: fmt.Errorf("no shard %d: the stream has %d shards", r.Shard, e.Spec.Shards)}
		}
		i, found := slices.BinarySearchFunc(e.Ends, r, func(a, b ShardEnd) int { return cmp.Compare(a.Shard, b.Shard) })
		switch {
		case !found:
			e.Ends = slices.Insert(e.Ends, i, r)
		case e.Ends[i].End < r.End:
			e.Ends[i] = r // keep the highest reported end, so that no offset is reused
		}
	}
	t.setResultEntry(&e)
	if len(e.Ends) == int(e.Spec.Shards) {
		ends := make([]uint64, len(e.Ends))
		for i := range e.Ends {
			ends[i] = e.Ends[i].End
		}
		t.writeTombstone(&e, ends)
		return nil
	}
	if !slices.Equal(e.Ends, existing.Ends) {
		t.setEntry(&e)
	}
	return nil
}

func (DeleteStream) kind() Kind { return "delete_stream" }

func (c DeleteStream) apply(t *transition) error {
	existing, err := t.streamToDelete(c.Name, c.Incarnation)
	if existing == nil || err != nil {
		return err
	}
	if len(c.Ends) != int(existing.Spec.Shards) {
		return &InvalidError{Name: c.Name, Err: fmt.Errorf("got final offsets for %d shards, but the stream has %d", len(c.Ends), existing.Spec.Shards)}
	}
	ends := slices.Clone(c.Ends)
	for _, known := range existing.Ends {
		ends[known.Shard] = max(ends[known.Shard], known.End)
	}
	t.setResultEntry(existing)
	t.writeTombstone(existing, ends)
	return nil
}

// writeTombstone replaces a stream with a tombstone, given the final offsets of its shards.
func (t *transition) writeTombstone(e *Entry, ends []uint64) {
	g := tombstone{name: e.Spec.Name, floor: e.floor, floors: make([]uint64, max(len(ends), len(e.floors))), superseded: e.Mirror.supersededAt(t.at)}
	for i := range g.floors {
		g.floors[i] = e.firstOffset(i) // a shard's floor (its lowest unused offset) never decreases
		// Copied first offsets can be below offsets that earlier incarnations used.
		if e.isRestored() || e.Mirror.Peer != "" {
			g.floors[i] = max(g.floors[i], e.floor)
		}
		if i < len(ends) {
			g.floors[i] = max(g.floors[i], saturatingAdd(ends[i], 1))
		}
	}
	t.removeEntry(e.Spec.Name)
	t.addTombstone(g)
	if t.old.cluster != "" {
		t.next.deletedIncarnations = t.next.deletedIncarnations.push(e.Incarnation, e.Incarnation)
		for t.next.deletedIncarnations.len() > maxDeletedIncarnations {
			t.next.deletedIncarnations = t.next.deletedIncarnations.without(t.next.deletedIncarnations.oldest())
		}
	}
}
