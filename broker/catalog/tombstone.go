package catalog

// tombstone records, for a deleted name, the offsets at which a recreated stream must
// start.
type tombstone struct {
	name   Name
	floors []uint64 // first offset of each shard
	floor  uint64   // first offset of the shards beyond floors
}

// takeTombstone removes and returns a name's tombstone. If there is none, it returns one at the catalog's
// floor.
func (t *transition) takeTombstone(n Name) tombstone {
	item := t.next.tombstones.find(n.key())
	if item == nil {
		return tombstone{name: n, floor: t.next.floor}
	}
	t.next.tombstones = t.next.tombstones.without(item)
	return item.value
}

// addTombstone adds a tombstone. Above the limit, it evicts the oldest ones and raises the catalog's floor to
// cover them.
func (t *transition) addTombstone(g tombstone) {
	all := t.next.tombstones.push(g.name.key(), g)
	for all.len() > t.limits.MaxGraves {
		oldest := all.oldest()
		t.next.floor = max(t.next.floor, oldest.value.highestFloor())
		all = all.without(oldest)
	}
	t.next.tombstones = all
}

// highestFloor returns an offset above all that were assigned under the name.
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
