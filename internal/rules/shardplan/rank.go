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
//
// For example, a stream grows from 1 shard to 2 at time T, when shard 0 ends at offset 10. Key k moves to shard 1, and a
// Pinned publisher writes k=1, k=2 and k=3 in that order:
//
//	record  shard  offset  appended  rank
//	k=1     0      9       T-1ms     (0, T-1ms)  below the tail, so it is first whatever the clocks show
//	k=2     0      11      T+5ms     (1, 2)      late: the count 2 moved k, and a count is below every time
//	k=3     1      0       T+3ms     (1, T+3ms)
//
// By append time alone, a replay would end at k=2. A record counts as late only within wire.AdditionMargin of T, and only
// without a producer time, because a Kafka producer has its own hash.
//
// A Merge sees only the next record of each shard. If offset 10 of shard 0 has an unmoved key and the time T+4ms, it would
// hide k=2 until k=3 was delivered. Merge.Admit therefore lowers its rank to (1, unmovedTime). That is safe only while
// the unmoved key has no records in other shards, so Admit stops doing so once publishers choose shards.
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
