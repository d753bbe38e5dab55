package shardplan

import (
	"hash/maphash"

	"felix.dev/felix/broker/wire"
)

// newestKeyBytes estimates the memory that Newest needs for a key.
const newestKeyBytes = 64

var newestSeeds = [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}

// ReordersKeys reports whether a reader that obeys its Limit can still receive a key's older record after a newer one.
func (l Layout) ReordersKeys() bool {
	p := l.Placement()
	return l.NeedsRanks() && (p.Spread() || p&Unknown != 0 || p&Pinned != 0 && len(l.History) > 0)
}

// Newest lets a reader of several shards discard the records that arrive after a newer one of their key. The zero value
// has seen no record. It is not safe for concurrent use.
type Newest struct{ keys map[[2]uint64]newestRecord }

type newestRecord struct {
	rank  wire.Rank
	shard uint32
}

// Admit reports whether a record is the newest of its key so far, and if so remembers it. The records of a shard must
// arrive in order, and l must include their epoch. Admit reads only the key, the append time and HasProducerTime.
func (n *Newest) Admit(l *Layout, shard uint32, offset uint64, r *wire.Attributes) bool {
	if !r.Keyed {
		return true
	}
	id := [2]uint64{maphash.Bytes(newestSeeds[0], r.Key), maphash.Bytes(newestSeeds[1], r.Key)}
	rank := ticketOf(l, shard, offset, r).rank
	old, seen := n.keys[id]
	switch {
	case seen && old.shard == shard:
		rank = max(rank, old.rank)
	case seen && (rank < old.rank || rank == old.rank && shard < old.shard):
		return false
	case n.keys == nil:
		n.keys = map[[2]uint64]newestRecord{}
	}
	n.keys[id] = newestRecord{rank, shard}
	return true
}

// Bytes estimates the memory of n.
func (n *Newest) Bytes() int64 { return int64(len(n.keys)) * newestKeyBytes }
