package catalog

import "slices"

// tombstone records, for a deleted name, the offsets at which a recreated stream must
// start.
type tombstone struct {
	name   Name
	floors []uint64 // by shard
	floor  uint64   // of all other shards
}

// takeTombstone takes a name's tombstone out of the state, or returns what a name without
// one has.
func (t *transition) takeTombstone(n Name) tombstone {
	i := slices.IndexFunc(t.next.tombstones, func(g tombstone) bool { return g.name == n })
	if i < 0 {
		return tombstone{name: n, floor: t.next.floor}
	}
	g := t.next.tombstones[i]
	t.next.tombstones = slices.Concat(t.next.tombstones[:i], t.next.tombstones[i+1:])
	return g
}

// addTombstone adds a tombstone; the oldest beyond the limit are forgotten into the floor.
func (t *transition) addTombstone(g tombstone) {
	all := append(slices.Clone(t.next.tombstones), g)
	for len(all) > t.limits.MaxGraves {
		t.next.floor = max(t.next.floor, all[0].highest())
		all = all[1:]
	}
	t.next.tombstones = all
}

// highest is beyond everything that the name could have handed out.
func (g *tombstone) highest() uint64 {
	high := g.floor
	for _, f := range g.floors {
		high = max(high, f)
	}
	return high
}
