package timeindex

import "encoding/binary"

const (
	headerLen, spanLen = 8, 24
	// maxSpanBytes keeps the sum of all decoded sizes from overflowing.
	maxSpanBytes = 1 << 52
)

// Encode returns the stored form of the part of the index below offset end.
func (x *Index) Encode(end uint64) []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, headerLen+spanLen*len(x.spans)), x.oldest)
	from := x.oldest
	for _, s := range x.spans {
		if from >= end {
			break
		}
		from = min(s.end, end)
		b = binary.BigEndian.AppendUint64(b, from)
		b = binary.BigEndian.AppendUint64(b, uint64(s.highest))
		b = binary.BigEndian.AppendUint64(b, uint64(s.bytes))
	}
	return b
}

// Decode reverses Encode. It returns an empty index if b is malformed.
func Decode(b []byte) Index {
	if len(b)%spanLen != headerLen || len(b)/spanLen > maxSpans {
		return Index{}
	}
	x := Index{oldest: binary.BigEndian.Uint64(b)}
	for b = b[headerLen:]; len(b) > 0; b = b[spanLen:] {
		end, bytes := binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[16:])
		if end <= x.End() || bytes > maxSpanBytes {
			return Index{}
		}
		x.spans = append(x.spans, span{end, int64(binary.BigEndian.Uint64(b[8:])), int64(bytes)})
	}
	return x
}
