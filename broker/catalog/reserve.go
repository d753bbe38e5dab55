package catalog

import (
	"errors"
	"fmt"
)

// reservations tracks the highest offset that each shard of a Memory stream has requested since Open.
type reservations struct {
	byShard []uint64
}

// reservationsOf returns the reservations of a Memory stream. The caller must hold c.mu.
func (c *Catalog) reservationsOf(e *Entry) *reservations {
	r := c.requestedOffsets[e.Incarnation]
	if r == nil {
		// There has been no request since Open, so the shards resume at their persisted reservations.
		r = &reservations{byShard: e.StartOffsets()}
		c.requestedOffsets[e.Incarnation] = r
	}
	return r
}

// Reserve guarantees that a Memory shard's offsets below upTo are never reused, even after a crash. It returns
// the persisted reservation, below which the shard may assign any offset. A shard must call Reserve before it
// reaches its reservation, preferably early and in the background.
//
// One write reserves a whole block (Config.ReserveBlock) for each shard of the stream that has less than half a block
// left. After a restart no Memory shard has reserved offsets left, so the first write covers all streams.
func (c *Catalog) Reserve(n Name, shard uint32, upTo uint64) (mark uint64, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	old := c.current.Load()
	existing := old.Lookup(n)
	switch {
	case existing == nil:
		return 0, fmt.Errorf("catalog: reserve offsets of stream %s: %w", n, ErrNotFound)
	case existing.Spec.Durability != Memory:
		return 0, &InvalidError{Name: n, Err: errors.New("only memory streams reserve offsets")}
	case shard >= existing.Spec.Shards:
		return 0, &InvalidError{Name: n, Err: fmt.Errorf("no shard %d: the stream has %d shards", shard, existing.Spec.Shards)}
	}
	requested := c.reservationsOf(existing)
	requested.byShard[shard] = max(requested.byShard[shard], upTo)
	if upTo <= existing.Reserved[shard] {
		return existing.Reserved[shard], nil
	}
	var cmd ReserveOffsets
	if c.reservedAll {
		cmd.Marks = c.neededMarks(existing)
	} else {
		for e := range old.All() {
			cmd.Marks = append(cmd.Marks, c.neededMarks(e)...)
		}
	}
	if _, err := c.applyAndCommit(cmd); err != nil {
		return 0, err
	}
	c.reservedAll = true
	return c.current.Load().Lookup(n).Reserved[shard], nil
}

// neededMarks returns a reservation of a full block for each shard of e that has less than half a block left.
// The caller must hold c.mu.
func (c *Catalog) neededMarks(e *Entry) (marks []Mark) {
	if e.Spec.Durability != Memory {
		return nil
	}
	for i, requested := range c.reservationsOf(e).byShard {
		if e.Reserved[i] < saturatingAdd(requested, c.cfg.ReserveBlock/2) {
			marks = append(marks, Mark{
				Name: e.Spec.Name, Incarnation: e.Incarnation, Shard: uint32(i), UpTo: saturatingAdd(requested, c.cfg.ReserveBlock),
			})
		}
	}
	return marks
}
