package shardplan

import "felix.dev/felix/broker/wire"

// A rank has the number of earlier additions in its high bits, and an append time in microseconds in the others.
const (
	timeBits = 52
	maxTime  = 1<<timeBits - 1
	// unmovedTime replaces the time of a record that must not delay the late records behind it. A lower value is the
	// count that moved a late record's key.
	unmovedTime = 1 << 16
)

// Rank returns a record's place among the records of its key in all shards. The record with the higher rank is newer.
// Among equal ranks, the higher shard and then the higher offset is newer. It is not comparable to wire.ShardHistory.Rank.
//
// The rank is the number of additions before the record, and then its append time. There is one exception. A Pinned
// publisher can send a key to its new shard while older records are in flight to the previous one, so those come first.
func (l Layout) Rank(shard uint32, offset uint64, r *wire.Attributes) wire.Rank {
	before := l.History.Before(shard, offset, r.TimeMicros)
	epoch := wire.Rank(len(before)) << timeBits
	if p := l.Placement(); len(before) > 0 && !r.HasProducerTime && p&(Pinned|Unknown) != 0 {
		if last := &before[len(before)-1]; shard < last.From && r.TimeMicros < last.TimeMicros+wire.AdditionMargin.Microseconds() {
			rank, _ := l.History.Rank(l.Routing, shard, offset, r)
			switch tier := wire.Rank(uint32(rank)); {
			case p&Chosen == 0 && (tier == unmovedTime || len(r.Key) == 0):
				return epoch | unmovedTime
			case tier < unmovedTime:
				return epoch | tier
			}
		}
	}
	return epoch | timeRank(r)
}

func timeRank(r *wire.Attributes) wire.Rank {
	return wire.Rank(min(max(r.TimeMicros, unmovedTime+1), maxTime))
}

// NewMerge returns a merge of the layout's shards, whose Admit takes the results of Rank.
func (l Layout) NewMerge() *wire.Merge { return wire.NewMerge(nil, l.Routing, l.Shards) }
