package wire

import (
	"encoding/binary"
	"iter"
)

const (
	recordOverhead      = 4  // u32 length
	timedRecordOverhead = 12 // u64 time, u32 length
)

// Records is a record region: Count records, each encoded as a u32 length and a payload. The encoding is the same in a
// publish frame and in an event frame without times.
//
// A Records returned by ParseRecords, RecordsOf or a decoder is well formed, so Bytes contains exactly Count records.
type Records struct {
	Count uint32
	Bytes []byte
	// Meta contains the attributes of the records. It is not part of the JSON form.
	Meta Metadata
}

// Size returns the length of the region that AppendRegion appends.
func (r Records) Size() int {
	if len(r.Meta) == 0 {
		return len(r.Bytes)
	}
	return recordOverhead + len(r.Meta) + len(r.Bytes)
}

// AppendRegion appends the metadata, if any, with a u32 length prefix, and then the records.
func (r Records) AppendRegion(dst []byte) []byte {
	if len(r.Meta) > 0 {
		dst = AppendRecord(dst, r.Meta)
	}
	return append(dst, r.Bytes...)
}

// ParseRegion validates and decodes the output of AppendRegion. The result aliases b.
func ParseRegion(count uint32, b []byte, hasMetadata bool) (Records, error) {
	var meta Metadata
	if hasMetadata {
		var ok bool
		if meta, b, ok = cutRecord(b, recordOverhead); !ok {
			return Records{}, malformed("metadata", "length runs past the frame")
		}
		if err := meta.check(count); err != nil {
			return Records{}, err
		}
	}
	if err := checkRecords(count, b, recordOverhead); err != nil {
		return Records{}, err
	}
	return Records{Count: count, Bytes: b, Meta: meta}, nil
}

// Slice returns the records [from, to) of a well-formed region, with their metadata.
func (r Records) Slice(from, to uint32) Records {
	if from == 0 && to == r.Count {
		return r
	}
	begin := r.Bytes
	for range from {
		_, begin, _ = cutRecord(begin, recordOverhead)
	}
	rest := begin
	for range to - from {
		_, rest, _ = cutRecord(rest, recordOverhead)
	}
	return Records{Count: to - from, Bytes: begin[:len(begin)-len(rest)], Meta: r.Meta.slice(from, to)}
}

// ParseRecords checks that b is exactly count records. It allocates nothing.
func ParseRecords(count uint32, b []byte) (Records, error) {
	if err := checkRecords(count, b, recordOverhead); err != nil {
		return Records{}, err
	}
	return Records{Count: count, Bytes: b}, nil
}

// checkRecords verifies that b contains exactly count records. Each has a prefix of overhead bytes that ends with its
// u32 length.
func checkRecords(count uint32, b []byte, overhead int) error {
	if uint64(count)*uint64(overhead) > uint64(len(b)) {
		return malformed("records", "record count exceeds the remaining bytes")
	}
	for range count {
		if len(b) < overhead {
			return malformed("records", "truncated record")
		}
		n := binary.BigEndian.Uint32(b[overhead-4:])
		b = b[overhead:]
		if uint64(n) > uint64(len(b)) {
			return malformed("records", "record length runs past the frame")
		}
		b = b[n:]
	}
	if len(b) != 0 {
		return malformed("records", "bytes left over after the last record")
	}
	return nil
}

// RecordsOf encodes payloads as a record region.
func RecordsOf(payloads ...[]byte) Records {
	n := 0
	for _, p := range payloads {
		n += recordOverhead + len(p)
	}
	b := make([]byte, 0, n)
	for _, p := range payloads {
		b = AppendRecord(b, p)
	}
	return Records{Count: uint32(len(payloads)), Bytes: b}
}

// AppendRecord appends one record to a region.
func AppendRecord(dst, payload []byte) []byte {
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(payload)))
	return append(dst, payload...)
}

// All yields the index and payload of each record. The payloads alias r.Bytes.
func (r Records) All() iter.Seq2[int, []byte] {
	return func(yield func(int, []byte) bool) {
		b := r.Bytes
		for i := range int(r.Count) {
			p, rest, ok := cutRecord(b, recordOverhead)
			if !ok || !yield(i, p) {
				return
			}
			b = rest
		}
	}
}

// PayloadBytes returns the sum of the payload lengths.
func (r Records) PayloadBytes() int { return len(r.Bytes) - recordOverhead*int(r.Count) }

// CheckSizes returns a RecordTooLargeError for the first record above limit.
func (r Records) CheckSizes(limit int) error {
	if len(r.Bytes) <= limit {
		return nil
	}
	for i, p := range r.All() {
		if len(p) > limit {
			return &RecordTooLargeError{Index: i, Length: len(p), Limit: limit}
		}
	}
	return nil
}

// cutRecord splits b after its first record. ok is false if that record is incomplete.
func cutRecord(b []byte, overhead int) (payload, rest []byte, ok bool) {
	if len(b) < overhead {
		return nil, nil, false
	}
	n := uint64(binary.BigEndian.Uint32(b[overhead-4:])) + uint64(overhead)
	if n > uint64(len(b)) {
		return nil, nil, false
	}
	return b[overhead:n:n], b[n:], true
}
