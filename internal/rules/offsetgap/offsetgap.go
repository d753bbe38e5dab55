package offsetgap

// A gap ends at a multiple of Unit that is at least MinEnd. Both are part of the stored format.
const (
	Unit   = 1_000_000
	MinEnd = 1_000_000_000 * Unit
)

// LatestEnd returns the highest offset at or below the given one at which a gap can end, or 0 if there is none.
//
// It is the only rule that infers a gap from the digits of an offset. The gap record is the only other evidence:
// retention deletes that record, no release sends it to relays or clients, and a shard that was added after the gap
// has none. An ordinary record can have such an offset too, so the result may only shape a gap notice. It must never
// select the records to store or deliver.
//
// For example, the result for 1,800,000,011,000,001 is 1,800,000,011,000,000, and the result for 20,000,000 is 0.
func LatestEnd(offset uint64) uint64 {
	if offset < MinEnd {
		return 0
	}
	return offset - offset%Unit
}
