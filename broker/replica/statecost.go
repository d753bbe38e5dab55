package replica

import "felix.dev/felix/broker/quorum"

// syncCost is the number of bytes that take about as long to write as syncing a shard does.
const syncCost = 256 << 10

var _ quorum.StateReporter = (*Group)(nil)

// stateCost estimates the cost of the next snapshot. It belongs to the applying goroutine.
type stateCost struct {
	commandBytes int              // bytes of commands since the last report
	shards       map[uint32]int64 // estimated snapshot cost by slot, for the shards written since the last snapshot
	total        int64
}

// add accounts for the shard's part of the entry that was just applied.
func (c *stateCost) add(s *shard) {
	before, cost := c.commandBytes, int64(syncCost)
	for i := range s.batches {
		if b := &s.batches[i]; b.IsCommand() {
			c.commandBytes += itemHeader + len(b.Command.Data)
		}
	}
	if c.commandBytes > before {
		cost += s.Tables().Size()
	}
	if known := c.shards[s.slot]; cost > known {
		if c.shards == nil {
			c.shards = make(map[uint32]int64)
		}
		c.shards[s.slot], c.total = cost, c.total+cost-known
	}
}

// ReportState implements quorum.StateReporter.
func (g *Group) ReportState() (written int, snapshotBytes int64) {
	written, g.cost.commandBytes = g.cost.commandBytes, 0
	return written, g.cost.total
}
