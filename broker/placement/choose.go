package placement

import (
	"hash/fnv"

	"felix.dev/felix/broker/catalog"
)

// Shards assigns a stream's shards, starting at the given shard index. A Quorum shard gets a group, a Postgres shard
// gets an empty assignment, and any other shard gets the least loaded broker as its owner. Shards returns nil if the
// shard count is invalid or adds no shard, or if an owner is needed and there are no brokers.
func Shards(v View, spec catalog.StreamSpec, from uint32) []catalog.ShardPlace {
	spec = spec.Normalized()
	if spec.Shards <= from || spec.Shards > catalog.MaxShards {
		return nil // there is nothing to add, or the catalog rejects the shard count later
	}
	out := make([]catalog.ShardPlace, 0, spec.Shards-from)
	if spec.Durability == catalog.Quorum {
		for shard := from; shard < spec.Shards; shard++ {
			out = append(out, catalog.ShardPlace{Group: GroupOf(spec.Name, shard, v.State.Settings().Groups)})
		}
		return out
	}
	if spec.Durability == catalog.Postgres { // every broker serves a Postgres shard
		return append(out, make([]catalog.ShardPlace, spec.Shards-from)...)
	}
	b := brokersOf(v)
	nodes := b.upNodes()
	if len(nodes) == 0 {
		nodes = b.nodes
	}
	if len(nodes) == 0 {
		return nil
	}
	load := ownerLoad(v.State)
	for shard := from; shard < spec.Shards; shard++ {
		owner := minBy(nodes, func(n string) int { return load[n] })
		load[owner]++
		out = append(out, catalog.ShardPlace{Owner: owner})
	}
	return out
}

// GroupOf returns the ID of a shard's Raft group. IDs start at 1; the result is 0 if there are no groups. A stream's
// shards use consecutive groups, so that as few of them as possible share a group.
func GroupOf(n catalog.Name, shard, groups uint32) uint32 {
	if groups == 0 {
		return 0
	}
	h := fnv.New64a()
	_, _ = h.Write([]byte(n.String())) // hash writes never fail
	x := h.Sum64()
	x ^= x >> 33 // mix the hash, because FNV's low bits are poorly distributed
	x *= 0xff51afd7ed558ccd
	x ^= x >> 33
	return uint32((x+uint64(shard))%uint64(groups)) + 1
}
