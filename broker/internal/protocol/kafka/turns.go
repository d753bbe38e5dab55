package kafka

import (
	"time"
	"weak"

	"felix.dev/felix/broker/stream"
)

// maxParked limits a connection's parked positions to about 2 MiB.
const maxParked = 16384

// fedPosition is the state of a read from a fed shard. next continues a read whose start the leader confirmed, and leader
// has the bounds that it reported at confirmedAt.
type fedPosition struct {
	fed         weak.Pointer[stream.Shard]
	next        uint64
	leader      stream.Bounds
	confirmedAt time.Time
	detour      detour
}

// endTurn closes all readers. It parks their positions on fed shards, so that the next turn need not ask the leaders again.
func (rs *partitionReaders) endTurn() {
	if rs.parked == nil {
		rs.parked = make(map[topicPartition]fedPosition)
	}
	for key, r := range rs.open {
		if r.mayLag && len(rs.parked) < maxParked {
			rs.parked[key] = r.fedPosition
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
