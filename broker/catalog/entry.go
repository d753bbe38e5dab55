package catalog

import (
	"slices"
	"time"

	"felix.dev/felix/broker/wire"
)

// Entry is a stream's metadata. It is immutable, and its slices must not be modified.
type Entry struct {
	Spec StreamSpec // the settings, with the defaults of StreamSpec.Normalized applied
	// Incarnation is a random id that distinguishes this stream from others created under the same name. It
	// has 32 hexadecimal digits and is safe to use as a directory name.
	Incarnation string
	// FirstOffsets are the first offsets of this incarnation, one for each shard.
	FirstOffsets []uint64
	// Reserved contains each Memory shard's persisted reservation, an offset above every offset that the shard has
	// assigned. After a restart the shard resumes at that offset. Reserved is nil for other streams.
	Reserved  []uint64
	CreatedAt time.Time
	// RequestID is the id of the request that created the stream. It may be empty.
	RequestID string
	// Owner is the external object that manages the stream. Only UpdateStream changes the owner.
	Owner Owner
	// Places has each shard's assignment. It is nil on a standalone broker.
	Places []ShardPlace
	// Deleting is set once the stream is sealed for deletion. Ends has the final offsets reported so far,
	// sorted by shard.
	Deleting bool
	Ends     []ShardEnd
	// Restore is set if the stream was created from a backup.
	Restore Restore
	// ShardHistory lists the additions of shards since format version 7 was finalized.
	ShardHistory wire.ShardHistory
	Epochs       Epochs
	Mirror       Mirror
	// Version rises with each update since format version 8 was finalized. A standby has the version of its source.
	Version uint64
	// DemotedShards is the shard count that a standby had at its planned demotion, or 0 if it had none.
	DemotedShards uint32

	// floors[i] is the first offset of shard i, including shards that may be added later. A shard beyond len(floors)
	// starts at floor. Unless the stream was restored or mirrored, a shard starts above the offsets that it had in earlier
	// incarnations.
	floors []uint64
	floor  uint64

	wasCompacted bool // compaction is disabled, but may have removed records
}

// StartOffsets returns the offset at which each shard of a Memory stream starts after a restart. For other
// streams it returns the first offsets.
func (e *Entry) StartOffsets() []uint64 {
	out := slices.Clone(e.FirstOffsets)
	for i := range out {
		if i < len(e.Reserved) {
			out[i] = max(out[i], e.Reserved[i])
		}
	}
	return out
}

// NewLogOffset returns the first offset of a shard's newly created log. A cache uses offsets as key versions, and
// recreating it can move a key to any shard. To keep versions increasing, each cache shard begins above every offset
// that earlier incarnations used. This offset is computed here instead of being stored in FirstOffsets, because brokers
// of all releases must compute the same catalog.
func (e *Entry) NewLogOffset(shard int) uint64 {
	if !e.Spec.Name.IsCache() || e.isRestored() {
		return e.FirstOffsets[shard]
	}
	return max(e.FirstOffsets[shard], (&tombstone{floors: e.floors, floor: e.floor}).highestFloor())
}

// AddedShardOffset returns the highest first offset that a shard would have if it were added now.
func (e *Entry) AddedShardOffset() uint64 {
	unused := e.floors[min(len(e.floors), len(e.FirstOffsets)):]
	return (&tombstone{floors: unused, floor: e.floor}).highestFloor()
}

// firstOffset returns a shard's first offset in this incarnation. The shard need not exist yet.
func (e *Entry) firstOffset(shard int) uint64 {
	if shard < len(e.floors) {
		return e.floors[shard]
	}
	return e.floor
}

// withShards returns a copy of the entry with its per-shard slices extended to n shards. n must not be below
// the current count.
func (e *Entry) withShards(n uint32) *Entry {
	c := *e
	c.Spec.Shards = n
	c.FirstOffsets = make([]uint64, n)
	for i := range c.FirstOffsets {
		c.FirstOffsets[i] = e.firstOffset(i)
	}
	if c.Spec.Durability == Memory {
		c.Reserved = make([]uint64, n)
		copy(c.Reserved, e.Reserved)
	}
	return &c
}
