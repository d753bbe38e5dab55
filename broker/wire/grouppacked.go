package wire

import (
	"encoding/binary"
	"math"
)

// PackGroupRecords encodes records without their metadata for GroupRecords.Packed.
func PackGroupRecords(records []GroupRecord) []byte {
	size := 2 * binary.MaxVarintLen64
	for i := range records {
		size += len(records[i].Payload) + 8
	}
	b, previous := make([]byte, 0, size), uint64(0)
	for i := range records {
		r := &records[i]
		for _, v := range [...]uint64{r.Offset - previous, uint64(r.Attempts), r.SkippedBefore, uint64(len(r.Payload))} {
			b = binary.AppendUvarint(b, v)
		}
		b, previous = append(b, r.Payload...), r.Offset
	}
	return b
}

// UnpackGroupRecords calls add for each record of GroupRecords.Packed. Payloads are sub-slices of packed.
func UnpackGroupRecords(packed []byte, add func(GroupRecord)) error {
	for count, offset := 0, uint64(0); len(packed) > 0; count++ {
		var fields [4]uint64
		for i := range fields {
			v, n := binary.Uvarint(packed)
			if n <= 0 {
				return malformed("group records", "bad varint")
			}
			fields[i], packed = v, packed[n:]
		}
		distance, attempts, skipped, size := fields[0], fields[1], fields[2], fields[3]
		if count == MaxGroupBatch || attempts > math.MaxUint32 || size > uint64(len(packed)) {
			return malformed("group records", "bad count, attempts or length")
		}
		offset += distance
		add(GroupRecord{Offset: offset, Attempts: uint32(attempts), SkippedBefore: skipped, Payload: packed[:size:size]})
		packed = packed[size:]
	}
	return nil
}
