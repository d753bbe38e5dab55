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
type Newest struct {
	// Surveyed, if set, has records that count as seen. Each of them is still admitted unless its key has a newer one.
	Surveyed *Survey
	keys     map[keyID]newestRecord
}

// keyID is a hash of a key that is too long to collide.
type keyID [2]uint64

func idOf(key []byte) keyID {
	return keyID{maphash.Bytes(newestSeeds[0], key), maphash.Bytes(newestSeeds[1], key)}
}

type newestRecord struct {
	rank   wire.Rank
	offset uint64
	shard  uint32
}

// after reports whether r replaces a record of its key that arrived earlier. If so, it returns the record to remember.
func (r newestRecord) after(old newestRecord) (_ newestRecord, replaces bool) {
	if r.shard == old.shard {
		r.rank = max(r.rank, old.rank)
		return r, true
	}
	return r, r.rank > old.rank || r.rank == old.rank && r.shard > old.shard
}

// Admit reports whether a record is the newest of its key so far, and if so remembers it. The records of a shard must
// arrive in order, and l must include their epoch. Admit reads only the key, the append time and HasProducerTime.
func (n *Newest) Admit(l *Layout, shard uint32, offset uint64, r *wire.Attributes) bool {
	if !r.Keyed {
		return true
	}
	id, record := idOf(r.Key), newestRecord{ticketOf(l, shard, offset, r).rank, offset, shard}
	old, seen := n.keys[id]
	if !seen && n.Surveyed != nil {
		old, seen = n.Surveyed.keys[id]
		if seen && old.shard == shard && offset <= old.offset {
			return offset == old.offset
		}
	}
	if seen {
		var replaces bool
		if record, replaces = record.after(old); !replaces {
			return false
		}
	}
	if n.keys == nil {
		n.keys = map[keyID]newestRecord{}
	}
	n.keys[id] = record
	return true
}

// Bytes estimates the memory of n.
func (n *Newest) Bytes() int64 { return int64(len(n.keys)) * newestKeyBytes }
