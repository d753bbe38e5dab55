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
	// refuted is the fact that the hash does not explain all records.
	refuted Placement
}

var keyHashes = [...]keyHash{
	{"murmur2", byMurmur2, notMurmur2},
	{"crc32", byCRC32, notCRC32},
	{"fnv1a", byFNV1a, notFNV1a},
	{"", 0, notRouting},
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

// ShardsOf returns, in ascending order, the shards that can have records of a key.
func (l Layout) ShardsOf(key []byte) (shards []uint32) {
	p := l.Placement()
	if p.Unbounded() {
		for shard := range l.Shards {
			shards = append(shards, shard)
		}
		return shards
	}
	for _, h := range keyHashes {
		for count := range l.counts() {
			if p&h.used == h.used {
				shards = append(shards, h.shardOf(key, count, l.Routing))
			}
		}
	}
	slices.Sort(shards)
	return slices.Compact(shards)
}
