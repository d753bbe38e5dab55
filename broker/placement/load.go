package placement

import (
	"slices"

	"felix.dev/felix/broker/catalog"
)

// Unit identifies what placement can move: a data group, or one shard of a Memory or Durable stream.
type Unit struct {
	Group       uint32 // 0 for a shard
	Incarnation string // of the shard's stream
	Shard       uint32
}

// Usage is the size and the smoothed client traffic of a unit. A group's size is that of one replica.
type Usage struct {
	Bytes      int64 // bytes of the log and the state on disk
	StateBytes int64 // memory for cache entries, consumer groups and other shard state
	In, Out    int64 // bytes per second published and delivered
}

// Traffic returns the bytes per second published and delivered.
func (u Usage) Traffic() int64 { return u.In + u.Out }

// Plus returns the sum of two usages.
func (u Usage) Plus(v Usage) Usage {
	return Usage{Bytes: u.Bytes + v.Bytes, StateBytes: u.StateBytes + v.StateBytes, In: u.In + v.In, Out: u.Out + v.Out}
}

// BrokerLoad is what a broker last measured about itself.
type BrokerLoad struct {
	// Usage is the size of everything that the broker stores, and the traffic of the shards that it serves.
	Usage

	// Measured is false if the broker has no recent measurement. The other fields are then zero.
	Measured bool
	// Steady is true once the broker has served long enough for its traffic to be representative, until it shuts down.
	Steady bool

	DiskTotal, DiskFree int64 // both 0 if unknown
	DiskFull            bool
	// StateLimit is the most memory that the broker's shards may use, or 0 if there is no limit. StateFree is the unused
	// part.
	StateLimit, StateFree int64
	// StateReserve is the most that admitted state can exceed StateLimit.
	StateReserve int64

	// Copies has the bytes that the broker stored of each listed unit when it measured DiskFree. It includes
	// incomplete copies.
	Copies map[Unit]int64
	// States has the part of StateBytes that belongs to each listed unit.
	States map[Unit]int64
	// Refused lists the shards whose copy to the broker has stopped for lack of disk space or memory.
	Refused []Unit
	// Outrun lists the shards whose copy to the broker has paused, because it cannot catch up with their writes.
	Outrun []Unit
	// Unloaded lists the units with state that the broker stores but cannot load into memory.
	Unloaded []Unit
	// Unlisted is the total usage of the broker's shards that are too small to appear in Load.Units. LargestUnlisted
	// has the highest Bytes and StateBytes among them, and UnlistedShards is their number.
	Unlisted, LargestUnlisted Usage
	UnlistedShards            int
	// FollowerOut is the bytes per second of follower reads, by group. Usage and Unlisted include them.
	FollowerOut map[uint32]int64
}

// Load is the measured load of a cluster.
type Load struct {
	// Brokers is indexed by node id. It omits brokers whose release does not measure load.
	Brokers map[string]BrokerLoad
	// Units has every group that is in use, and each broker's largest and busiest shards.
	Units map[Unit]Usage
}

// Traffic below these rates, in bytes per second, is too low to be worth a move.
const (
	minClusterTraffic = 64 << 10
	minGroupTraffic   = 1 << 10
)

// busy reports whether every broker measures its load and the cluster has significant traffic.
func (l *Load) busy(st *catalog.State) bool {
	brokers := st.Brokers()
	if len(l.Brokers) < len(brokers) {
		return false
	}
	// The total is used, because it does not change when something moves.
	var total int64
	for _, u := range l.Units {
		total += u.Traffic()
	}
	for _, b := range brokers {
		total += l.Brokers[b.NodeID].Unlisted.Traffic()
	}
	return total >= minClusterTraffic
}

// measured reports whether a broker's figures are known. They count as known, and zero, if its release has none.
func (l *Load) measured(node string) bool {
	b, reports := l.Brokers[node]
	return b.Measured || !reports
}

// unloadedCause explains why a Durable shard cannot be copied from its owner, or returns "" if its state is loaded.
func (l *Load) unloadedCause(unit Unit, owner string) string {
	if !slices.Contains(l.Brokers[owner].Unloaded, unit) {
		return ""
	}
	return "the shard's state does not fit in the memory of broker " + owner + ", which must load it to send it: " +
		"raise that broker's memory limit for the move, or delete its other caches or move them first"
}

// shardUsage returns a shard's expected usage, and the most that it can be. They differ for an unlisted shard.
func (l *Load) shardUsage(unit Unit, owner string) (expected, most Usage) {
	if u, listed := l.Units[unit]; listed {
		if _, stored := l.Brokers[owner].Copies[unit]; stored || l.Brokers[owner].UnlistedShards == 0 {
			return u, u
		}
		expected, most = u, u // only another broker lists the shard, and its copy may be incomplete
	}
	b := l.Brokers[owner]
	n := int64(max(b.UnlistedShards, 1))
	expected.Bytes, expected.StateBytes = max(expected.Bytes, b.Unlisted.Bytes/n), max(expected.StateBytes, b.Unlisted.StateBytes/n)
	most.Bytes, most.StateBytes = max(most.Bytes, b.LargestUnlisted.Bytes), max(most.StateBytes, b.LargestUnlisted.StateBytes)
	return expected, most
}

func shardUnit(e *catalog.Entry, shard uint32) Unit {
	return Unit{Incarnation: e.Incarnation, Shard: shard}
}
