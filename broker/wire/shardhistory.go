package wire

import "time"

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
	// routed with To shards. Unless Sealed is set, only Durable and Quorum streams have tails.
	Tails []uint64 `json:"tails,omitempty"`
	// Sealed reports that each shard rejected the previous routing from its tail on, so that the tails are exact.
	Sealed bool `json:"sealed,omitempty"`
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
		if a.From < previous || a.To <= a.From || (a.Sealed || len(a.Tails) != 0) && len(a.Tails) != int(a.From) {
			return false
		}
		previous = a.To
	}
	return len(h) == 0 || previous <= shards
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

// Unsealed returns a copy of h that brokers before format version 8 can store.
func (h ShardHistory) Unsealed() (unsealed ShardHistory) {
	for _, a := range h {
		a.Sealed = false
		unsealed = append(unsealed, a)
	}
	return unsealed
}
