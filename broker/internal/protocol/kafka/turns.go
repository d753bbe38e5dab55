package kafka

import (
	"weak"

	"felix.dev/felix/broker/stream"
)

// maxParked limits a connection's parked positions to about 2 MiB.
const maxParked = 16384

// mirrorPosition is the state of a read from a mirror. next continues a read whose start the leader confirmed, and leader
// has the bounds that it reported.
type mirrorPosition struct {
	mirror weak.Pointer[stream.Shard]
	next   uint64
	leader stream.Bounds
	detour detour
}

// endTurn closes all readers. It parks their positions on mirrors, so that the next turn need not ask the leaders again.
func (rs *partitionReaders) endTurn() {
	if rs.parked == nil {
		rs.parked = make(map[topicPartition]mirrorPosition)
	}
	for key, r := range rs.open {
		if r.mirrored && len(rs.parked) < maxParked {
			rs.parked[key] = r.mirrorPosition
		}
	}
	rs.closeAll()
	rs.limited = true
}

// turnIsFull reports whether partitions already take turns and the tenant's limit would reject another reader. Only the
// rejection that starts the turns is therefore counted and logged.
func (rs *partitionReaders) turnIsFull() bool {
	if rs.parked != nil {
		for _, r := range rs.open {
			return r.AtTenantLimit()
		}
	}
	return false
}
