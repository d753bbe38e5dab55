package groups

import "felix.dev/felix/internal/format/shardstate"

// FirstNeeded returns, for each group in a shard's state, the lowest offset that the group may still read from the log.
// The offset is 0 if the group cannot be decoded.
func FirstNeeded(state *shardstate.State) map[string]uint64 {
	needed := make(map[string]uint64)
	var g group
	for name := range state.From(shardstate.TableGroups, "") {
		needed[name] = 0
		if g.load(state, name, shardView{}, false) != nil {
			continue
		}
		if offset := g.firstNeeded(); g.err == nil {
			needed[name] = offset
		}
	}
	return needed
}

// firstNeeded is like cursor, but includes the dead letters and redriven records that have no copy.
func (g *group) firstNeeded() uint64 {
	first := g.next
	for e := range g.entries(func(s *summary) bool { return s.uncopied > 0 }) {
		if !e.has(copied | revoked) {
			first = min(first, e.offset)
			break
		}
	}
	for _, offset := range g.dead.offsets(0, maxDeadLetters) {
		if g.dead.copySize(offset) == 0 {
			return min(first, offset)
		}
	}
	return first
}
