package catalog

// tombstone records the offsets at which a deleted stream must start if it is recreated.
type tombstone struct {
	name   Name
	floors []uint64 // first offset of each shard
	floor  uint64   // first offset of any shard whose index is len(floors) or higher
	// superseded is set if a failover had promoted the stream.
	superseded superseded
}

// takeTombstone removes and returns a name's tombstone. For a name without a tombstone, it returns a new tombstone that
// starts every shard at State.floor.
func (t *transition) takeTombstone(n Name) tombstone {
	item := t.next.tombstones.find(n.key())
	if item == nil {
		return tombstone{name: n, floor: t.next.floor}
	}
	t.next.tombstones = t.next.tombstones.without(item)
	return item.value
}

// addTombstone adds a tombstone. If the count then exceeds the limit, it evicts the oldest tombstones and raises
// State.floor, so that their offsets are not reused.
func (t *transition) addTombstone(g tombstone) {
	all := t.next.tombstones.push(g.name.key(), g)
	for all.len() > t.limits.MaxGraves {
		oldest := all.oldest()
		t.next.floor = max(t.next.floor, oldest.value.highestFloor())
		all = all.without(oldest)
	}
	t.next.tombstones = all
}

// highestFloor returns an offset above every offset that was assigned under the tombstone's name.
func (g *tombstone) highestFloor() uint64 {
	high := g.floor
	for _, f := range g.floors {
		high = max(high, f)
	}
	return high
}

// FirstOffset returns the offset at which shard 0 of a stream begins or, if there is no such stream, would begin.
func (s *State) FirstOffset(n Name) uint64 {
	if e := s.Lookup(n); e != nil {
		return e.FirstOffsets[0]
	}
	if item := s.tombstones.find(n.key()); item != nil {
		return (&Entry{floors: item.value.floors, floor: item.value.floor}).firstOffset(0)
	}
	return s.floor
}
