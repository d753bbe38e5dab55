package wire

import (
	"math"
	"time"
)

// AdoptionWindow is how long after an addition of shards the append times of a key's records order them across shards.
// It exceeds the default intervals at which Kafka clients refresh a topic's partition count.
const AdoptionWindow = 15 * time.Minute

// Rank orders the records that a key has in several shards because shards were added. The record with the lower rank is
// older, and equal ranks imply no order. Ranks are part of the stored format of consumer groups.
//
// The high half is the shard count after the last addition that preceded the record, or 0. The addition's tails
// determine it without a hash or a clock. The low half orders the records of publishers that adopted that count late.
type Rank uint64

// Values of a rank's low half. A lower value is the count at which the stream's routing moved the key to another shard.
const (
	rankUnmoved = 1 << 16        // the stream's routing has always selected this shard
	rankTimed   = 1 << 17        // plus the microseconds since AdoptionWindow before the addition
	rankLast    = math.MaxUint32 // appended after AdoptionWindow
)

// MaxRank is above the rank of every record.
const MaxRank Rank = math.MaxUint64

// LastRank returns the highest rank among the records that were appended while a stream had the given shard count.
func LastRank(shards uint32) Rank { return Rank(shards)<<32 | rankLast }

// Shards returns the shard count after the last addition that preceded the record, or 0 if none did.
func (r Rank) Shards() uint32 { return uint32(r >> 32) }

// Before returns the additions that preceded a record. For an addition without tails, it compares the times.
func (h ShardHistory) Before(shard uint32, offset uint64, micros int64) ShardHistory {
	for i, a := range h {
		if offset < a.Tail(shard) || len(a.Tails) == 0 && shard < a.From && micros != 0 && micros < a.TimeMicros-AdditionMargin.Microseconds() {
			return h[:i]
		}
	}
	return h
}

// RankAt returns the rank that a record has by its position and time alone. It never decreases within a shard.
func (h ShardHistory) RankAt(shard uint32, offset uint64, micros int64) Rank {
	if h = h.Before(shard, offset, micros); len(h) == 0 {
		return 0
	}
	last, window := h[len(h)-1], AdoptionWindow.Microseconds()
	if since := micros - last.TimeMicros; since < window {
		return Rank(last.To)<<32 | Rank(rankTimed+max(since+window, 0))
	}
	return LastRank(last.To)
}

// Rank returns the rank of a keyed record, which is at most RankAt. If the stream's routing explains the record's shard,
// the rank does not depend on clocks. arrived is then the count that moved the key to the shard, and otherwise 0.
func (h ShardHistory) Rank(routing Routing, shard uint32, offset uint64, r *Attributes) (rank Rank, arrived uint32) {
	return h.refineRank(h.RankAt(shard, offset, r.TimeMicros), routing, shard, offset, r)
}

// refineRank is Rank, given the result of RankAt.
func (h ShardHistory) refineRank(rank Rank, routing Routing, shard uint32, offset uint64, r *Attributes) (_ Rank, arrived uint32) {
	if rank == 0 || r.HasProducerTime { // a Kafka producer has its own hash
		return rank, 0
	}
	var left uint32
	hash := keyHash(r.Key, routing)
	here := shardOfHash(hash, h[0].From, routing) == shard
	for _, a := range h.Before(shard, offset, r.TimeMicros) {
		wasHere := here
		switch here = shardOfHash(hash, a.To, routing) == shard; {
		case wasHere && !here:
			left = a.To
		case !wasHere && here:
			arrived, left = a.To, 0
		}
	}
	switch {
	case left != 0:
		rank = rank&^rankLast | Rank(left)
	case here && arrived == 0:
		rank = rank&^rankLast | rankUnmoved
	}
	return rank, arrived
}
