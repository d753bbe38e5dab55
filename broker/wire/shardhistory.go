package wire

import (
	"slices"
	"time"
)

const (
	// AdoptionGrace is how long an ordered group delays a key that the stream's routing moved, because the key's previous
	// shard can still receive records that were in flight.
	AdoptionGrace = 10 * time.Second
	// AdditionMargin is how long after an addition's time a shard can still have stored records that were routed with
	// the previous count. It adds a tolerance for clocks and lagging brokers to AdoptionGrace.
	AdditionMargin = time.Minute
)

// ShardAddition is one increase of a stream's shard count.
type ShardAddition struct {
	From uint32 `json:"from"`
	To   uint32 `json:"to"`
	// TimeMicros is the time of the increase in Unix microseconds, by the clock that timestamps records.
	TimeMicros int64 `json:"time_micros"`
	// Tails has the next offset of each of the From shards, read before the increase took effect. No record below it was
	// routed with To shards. Only Durable and Quorum streams have tails, and StreamDetails omits them.
	Tails []uint64 `json:"tails,omitempty"`
}

// Tail returns a shard's next offset before the increase, or 0 if it is unknown.
func (a ShardAddition) Tail(shard uint32) uint64 {
	if uint64(shard) >= uint64(len(a.Tails)) {
		return 0
	}
	return a.Tails[shard]
}

// ShardHistory lists the recorded increases of a stream's shard count, oldest first.
type ShardHistory []ShardAddition

// Valid reports whether the counts only increase, and do not exceed the given one, and whether the tails match them.
func (h ShardHistory) Valid(shards uint32) bool {
	previous := uint32(1)
	for _, a := range h {
		if a.From < previous || a.To <= a.From || len(a.Tails) != 0 && len(a.Tails) != int(a.From) {
			return false
		}
		previous = a.To
	}
	return len(h) == 0 || previous <= shards
}

// WithoutTails returns a copy of the history without the tails, which only brokers need.
func (h ShardHistory) WithoutTails() ShardHistory {
	h = slices.Clone(h)
	for i := range h {
		h[i].Tails = nil
	}
	return h
}

// Latest returns the shard count after the last addition, or 0 if there is none.
func (h ShardHistory) Latest() uint32 {
	if len(h) == 0 {
		return 0
	}
	return h[len(h)-1].To
}

// After returns the first addition that raised the count above the given one, and whether there is one.
func (h ShardHistory) After(shards uint32) (ShardAddition, bool) {
	for _, a := range h {
		if a.To > shards {
			return a, true
		}
	}
	return ShardAddition{}, false
}

// ReadOrder returns the indexes of a stream's shards in the order in which to read the stored records that match a
// filter. The shards that an exact key has left precede the shards that it moved to. Otherwise lower shards come
// first, which is always right for RoutingJump. No order suits a key that returned to a shard, or keys that moved in
// opposite directions.
func (h ShardHistory) ReadOrder(keys KeyFilter, routing Routing, shards uint32) []uint32 {
	before := make([][]uint32, shards) // the shards that must precede each shard
	usable := len(h) > 0 && h.Valid(shards)
	for t := range keys.Terms() {
		if t.Prefix || !usable {
			continue
		}
		hash := keyHash([]byte(t.Text))
		path := []uint32{shardOfHash(hash, h[0].From, routing)}
		for _, a := range h {
			if to := shardOfHash(hash, a.To, routing); !slices.Contains(path, to) {
				before[to], path = append(before[to], path[len(path)-1]), append(path, to)
			}
		}
	}
	order, visited := make([]uint32, 0, shards), make([]bool, shards)
	var visit func(shard uint32)
	visit = func(shard uint32) {
		if visited[shard] {
			return
		}
		visited[shard] = true
		for _, earlier := range before[shard] {
			visit(earlier)
		}
		order = append(order, shard)
	}
	for shard := range shards {
		visit(shard)
	}
	return order
}
