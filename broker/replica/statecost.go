package replica

import (
	"felix.dev/felix/broker/quorum"
	"felix.dev/felix/internal/format/shardstate"
)

// syncCost is the estimated cost of syncing one shard, expressed as the number of bytes that take as long to write.
const syncCost = 256 << 10

var _ quorum.StateReporter = (*Group)(nil)

// stateCost estimates the cost of the next snapshot. Only the goroutine that applies entries may use it.
type stateCost struct {
	commandBytes int              // bytes of commands since the last report
	shards       map[uint32]int64 // estimated snapshot cost by slot, for the shards written since the last snapshot
	total        int64
}

// add updates the estimate with the batches that were just applied to s.
func (c *stateCost) add(s *shard) {
	before, cost := c.commandBytes, int64(syncCost)
	for i := range s.batches {
		if b := &s.batches[i]; b.IsCommand() && b.Command.Machine != shardstate.MachineCutProducers {
			c.commandBytes += itemHeaderLen + len(b.Command.Data)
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

// ReportState implements quorum.StateReporter. Each call resets the count of written command bytes.
func (g *Group) ReportState() (written int, snapshotBytes int64) {
	written, g.cost.commandBytes = g.cost.commandBytes, 0
	return written, g.cost.total
}
