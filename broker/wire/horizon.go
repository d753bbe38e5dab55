package wire

import "math"

// FeatureHiHorizon enables the Horizon fields of subscriptions and pages, and CursorPurged.
const FeatureHiHorizon FeaturesHi = 0x0080_0000

// Horizon accompanies a subscriber's position in a compacted shard. It encodes an offset below which the subscriber
// needs no tombstone, because compaction had already removed the deleted values when the subscriber read there. A position
// alone cannot show that. The zero value describes a subscriber that has read nothing.
type Horizon uint64

// HorizonAt returns the horizon of a subscriber that needs the tombstones from offset on.
func HorizonAt(offset uint64) Horizon { return Horizon(min(offset, math.MaxUint64-1) + 1) }

// Offset returns the argument of HorizonAt, or 0 for the zero value.
func (h Horizon) Offset() uint64 { return uint64(max(h, 1) - 1) }

// Join returns the horizon of a subscriber that has read records under both h and other.
func (h Horizon) Join(other Horizon) Horizon {
	if h == 0 || other == 0 {
		return max(h, other)
	}
	return min(h, other)
}

// Misses reports whether a subscriber at position may need a tombstone below purged.
func (h Horizon) Misses(position, purged uint64) bool {
	return h != 0 && purged > max(position, h.Offset())
}
