package shardplan

import (
	"hash/fnv"
	"iter"
	"slices"

	"felix.dev/felix/broker/wire"
)

// keyHash is a method by which publishers select a key's shard.
type keyHash struct {
	name string
	// used is the fact that makes subscribers open the hash's shards. The stream's routing needs none.
	used Placement
	// refuted is the fact that the hash does not explain all records, and inexact that it needs an earlier count for some.
	refuted, inexact Placement
}

var keyHashes = [...]keyHash{
	{"murmur2", byMurmur2, notMurmur2, inexactMurmur2},
	{"crc32", byCRC32, notCRC32, inexactCRC32},
	{"fnv1a", byFNV1a, notFNV1a, inexactFNV1a},
	{"", 0, notRouting, inexactRouting},
}

func (h *keyHash) shardOf(key []byte, shards uint32, routing wire.Routing) uint32 {
	switch h.used {
	case byMurmur2:
		return wire.ShardOf(key, true, shards, wire.RoutingMurmur2)
	case byCRC32:
		return wire.ShardOf(key, true, shards, wire.RoutingCRC32)
	case byFNV1a: // Sarama and kafka-go treat the sum as signed
		sum := fnv.New32a()
		_, _ = sum.Write(key) // never fails
		remainder := int64(int32(sum.Sum32())) % int64(shards)
		return uint32(max(remainder, -remainder))
	default:
		return wire.ShardOf(key, true, shards, routing)
	}
}

// counts yields each shard count that the stream has had, newest first, with the addition that introduced it.
func (l Layout) counts() iter.Seq2[uint32, wire.ShardAddition] {
	return func(yield func(uint32, wire.ShardAddition) bool) {
		count := l.Shards
		for _, a := range slices.Backward(l.History) {
			if !yield(a.To, a) {
				return
			}
			count = a.From
		}
		yield(count, wire.ShardAddition{})
	}
}

// HashNames returns the names of the Kafka hashes in p.
func (p Placement) HashNames() (names []string) {
	for _, h := range keyHashes {
		if p&h.used != 0 {
			names = append(names, h.name)
		}
	}
	return names
}

// strayRanges yields the ranges in which a key can have records outside its Chain. They are Open, and can overlap.
func (l Layout) strayRanges(key []byte) iter.Seq[Range] {
	return func(yield func(Range) bool) {
		for i, step := range l.placements() {
			p, since := Placement(step.Flags), wire.ShardAddition{Tails: step.Tails}
			for shard := uint32(0); p.Unbounded() && shard < l.Shards; shard++ {
				if !yield(Range{shard, since.Tail(shard), Open}) {
					return
				}
			}
			for _, h := range keyHashes {
				if p&h.used == 0 && (h.used != 0 || i > 0) { // the first step also permits the routing with any count
					continue
				}
				for count, a := range l.counts() {
					shard := h.shardOf(key, count, l.Routing)
					if !yield(Range{shard, max(since.Tail(shard), a.Tail(shard)), Open}) {
						return
					}
				}
			}
		}
	}
}

// ShardsOf returns, in ascending order, the shards that can have records of a key.
func (l Layout) ShardsOf(key []byte) (shards []uint32) {
	for _, part := range slices.AppendSeq(l.Chain(key), l.strayRanges(key)) {
		shards = append(shards, part.Shard)
	}
	slices.Sort(shards)
	return slices.Compact(shards)
}
