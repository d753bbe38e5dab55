package groups

import "felix.dev/felix/broker/wire"

// capacity returns the number of new records that the group may read. It adds the exempt retries only if they can
// matter to one poll, because counting them visits every page.
func (g *group) capacity() int {
	if g.draining || g.historyLags() {
		return 0
	}
	free := maxOpen - (g.open - g.blocked)
	if g.isNearMaxOpen() && g.mayAddRetries() {
		free += g.countRetries()
	}
	if g.ordered {
		return min(free, maxOrderedOpen-g.open)
	}
	return free
}

func (g *group) isNearMaxOpen() bool { return g.open-g.blocked > maxOpen-maxPackedRecords }

// mayAddRetries reports whether waiting retries are exempt from maxOpen.
func (g *group) mayAddRetries() bool { return !g.legacy && g.pageBytes < maxRetryBytes }

// affordable is like capacity, but also applies lowMemoryOpen. A group with parked records is exempt, because the shards that
// they wait for may in turn wait for this shard to read further.
func (g *group) affordable() int {
	if g.at.lowMemory && !g.hasParked() {
		return min(g.capacity(), lowMemoryOpen-g.open)
	}
	return g.capacity()
}

// blockedReason returns the limit that keeps the group from reading its unread records, or "" if none does.
func (g *group) blockedReason() string {
	switch {
	case g.draining, g.historyLags(), g.recordsBetween(g.next, g.at.tail) == 0, g.affordable() > 0:
		return ""
	case g.capacity() > 0:
		return wire.ReasonMemoryFull
	case g.ordered && g.open >= maxOrderedOpen:
		return wire.ReasonOrderedBacklog
	case g.open-g.blocked-g.countRetries() >= maxOpen:
		return wire.ReasonTooManyUnacknowledged
	}
	return wire.ReasonRetryBytes
}

// newRecordsGoFirst reports whether this poll prefers new records to due ones. Half of the polls do while the group is at or above
// maxOpen, because consumers may not get through that many retries before the first are due again.
func (g *group) newRecordsGoFirst() bool {
	if g.open-g.blocked < maxOpen || !g.mayAddRetries() {
		return false
	}
	// A commit has no memory of the previous one's polls, so a hash of the version chooses its first turn.
	g.turns++
	return (g.version*0x9e3779b97f4a7c15>>63+g.turns)%2 == 0
}
