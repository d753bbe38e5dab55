package shardplan

import "felix.dev/felix/broker/wire"

// A rank has the number of earlier additions in its high bits, and an append time in microseconds in the others.
const (
	timeBits = 52
	maxTime  = 1<<timeBits - 1
	// unmovedTime separates append times from the ranks of late records, which have the count that moved their key.
	unmovedTime = 1 << 16
)

// Rank returns a record's place among the records of its key in all shards. The record with the higher rank is newer.
// Among equal ranks, the higher shard and then the higher offset is newer. It is not comparable to wire.ShardHistory.Rank.
//
// The rank is the number of additions before the record, and then its append time. There is one exception. A Pinned
// publisher can send a key to its new shard while older records are in flight to the previous one, so those come first.
func (l Layout) Rank(shard uint32, offset uint64, r *wire.Attributes) wire.Rank {
	return ticketOf(&l, shard, offset, r).rank
}

// Ticket is what a Merge needs to know of a record. The zero value is always due.
type Ticket struct {
	rank wire.Rank
	// unmoved is set if the addition did not move the record's key, and late records can follow it in its shard.
	unmoved bool
}

func ticketOf(l *Layout, shard uint32, offset uint64, r *wire.Attributes) Ticket {
	before := l.History.Before(shard, offset, r.TimeMicros)
	epoch := wire.Rank(len(before)) << timeBits
	t := Ticket{rank: epoch | wire.Rank(min(max(r.TimeMicros, unmovedTime+1), maxTime))}
	if len(before) == 0 || r.HasProducerTime || l.Placement()&(Pinned|Unknown) == 0 {
		return t
	}
	if last := &before[len(before)-1]; shard < last.From && r.TimeMicros < last.TimeMicros+wire.AdditionMargin.Microseconds() {
		rank, _ := l.History.Rank(l.Routing, shard, offset, r)
		tier := wire.Rank(uint32(rank))
		if t.unmoved = tier == unmovedTime || len(r.Key) == 0; tier < unmovedTime {
			t.rank = epoch | tier
		}
	}
	return t
}
