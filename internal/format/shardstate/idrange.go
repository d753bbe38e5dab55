package shardstate

import "felix.dev/felix/internal/base/codec"

// idRangeTag distinguishes an IDRange from the other cursors of a copy of state, which begin with 1 or 2.
const idRangeTag = 3

// IDRange is the cursor with which a mirror copies message IDs. It selects the batches that begin in [From, To).
// A standby sets From, and the mirror sets To to the end of the records that it is about to import.
type IDRange struct{ From, To uint64 }

// Encode returns the cursor.
func (r IDRange) Encode() []byte { return codec.AppendUvarints([]byte{idRangeTag}, r.From, r.To) }

// ParseIDRange reports false if b is not the result of Encode.
func ParseIDRange(b []byte) (r IDRange, ok bool) {
	d := codec.Decoder{Rest: b}
	if d.Byte() != idRangeTag {
		return r, false
	}
	r = IDRange{From: d.Uvarint(), To: d.Uvarint()}
	return r, !d.Failed && len(d.Rest) == 0
}
