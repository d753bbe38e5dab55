package wire

import (
	"encoding/binary"
	"math"
)

// The sizes of the fixed parts of two frame layouts. The tail ring, the log and the wire share these layouts, so that a
// batch is encoded only once:
//
//	offset frame (flags 0x0024): header | u64 base | u32 count | records
//	plain frame  (flags 0x0004): header | u32 count | records
//
// An offset frame may have metadata before its records (flags 0x0064).
const (
	OffsetFrameOverhead = HeaderLen + 12
	PlainFrameOverhead  = HeaderLen + 4

	offsetFrameFlags = FlagEvents | FlagEventOffsets
	plainFrameFlags  = FlagEvents
)

// BeginOffsetFrame appends the fixed part of an offset frame. The caller must then append recordBytes bytes of records.
func BeginOffsetFrame(dst []byte, base uint64, count uint32, recordBytes int) []byte {
	dst = AppendHeader(dst, offsetFrameFlags, OffsetFrameOverhead-HeaderLen+recordBytes)
	dst = binary.BigEndian.AppendUint64(dst, base)
	return binary.BigEndian.AppendUint32(dst, count)
}

// BeginMetadataFrame is like BeginOffsetFrame, but also appends meta, which may be empty.
func BeginMetadataFrame(dst []byte, base uint64, count uint32, meta Metadata, recordBytes int) []byte {
	if len(meta) == 0 {
		return BeginOffsetFrame(dst, base, count, recordBytes)
	}
	dst = AppendHeader(dst, offsetFrameFlags|FlagEventMetadata, OffsetFrameOverhead-HeaderLen+recordOverhead+len(meta)+recordBytes)
	dst = binary.BigEndian.AppendUint64(dst, base)
	return AppendRecord(binary.BigEndian.AppendUint32(dst, count), meta)
}

// AppendOffsetFrame appends a whole offset frame with the records and metadata of r, starting at the offset base.
func AppendOffsetFrame(dst []byte, base uint64, r Records) []byte {
	return append(BeginMetadataFrame(dst, base, r.Count, r.Meta, len(r.Bytes)), r.Bytes...)
}

// FrameRecords validates one whole offset frame and returns its records, which alias offsetFrame.
func FrameRecords(offsetFrame []byte) (Records, error) {
	fi, err := PeekOffsetFrame(offsetFrame)
	if err != nil {
		return Records{}, err
	}
	if fi.Size != len(offsetFrame) {
		return Records{}, malformed("offset frame", "not one whole frame")
	}
	return ParseRegion(fi.Count, offsetFrame[OffsetFrameOverhead:], fi.HasMetadata)
}

// BeginPlainFrame appends the fixed part of a plain frame. The caller must then append recordBytes bytes of records.
func BeginPlainFrame(dst []byte, count uint32, recordBytes int) []byte {
	dst = AppendHeader(dst, plainFrameFlags, PlainFrameOverhead-HeaderLen+recordBytes)
	return binary.BigEndian.AppendUint32(dst, count)
}

// FrameInfo is the decoded fixed part of a frame.
type FrameInfo struct {
	Base  uint64 // offset of the first record; 0 for a plain frame
	Count uint32 // number of records; at least 1
	Size  int    // length of the whole frame

	HasMetadata bool
}

// PeekOffsetFrame decodes the fixed part of the offset frame at the start of b. It does not validate the records. b may
// be shorter than the frame, so the caller must compare Size with len(b).
func PeekOffsetFrame(b []byte) (FrameInfo, error) {
	if len(b) < OffsetFrameOverhead {
		return FrameInfo{}, decodeErr("offset frame", ErrShort)
	}
	fi, err := peekFrame(b, offsetFrameFlags, OffsetFrameOverhead)
	if err != nil {
		return FrameInfo{}, err
	}
	fi.Base = binary.BigEndian.Uint64(b[HeaderLen:])
	if fi.Base > math.MaxUint64-uint64(fi.Count) {
		return FrameInfo{}, malformed("offset frame", "offsets overflow 64 bits")
	}
	return fi, nil
}

// PeekPlainFrame is like PeekOffsetFrame, but for a plain frame.
func PeekPlainFrame(b []byte) (FrameInfo, error) {
	if len(b) < PlainFrameOverhead {
		return FrameInfo{}, decodeErr("plain frame", ErrShort)
	}
	return peekFrame(b, plainFrameFlags, PlainFrameOverhead)
}

// peekFrame validates a frame's header and record count. The count is the last field of the fixed part.
func peekFrame(b []byte, want Flags, overhead int) (FrameInfo, error) {
	h, err := ParseHeader(b)
	if err != nil {
		return FrameInfo{}, err
	}
	fixed := overhead - HeaderLen
	hasMetadata := want == offsetFrameFlags && h.Flags == want|FlagEventMetadata
	switch {
	case h.Flags != want && !hasMetadata:
		return FrameInfo{}, flagsErr(h.Flags, "not the expected event frame")
	case h.Length < uint32(fixed) || h.Length > MaxPayload:
		return FrameInfo{}, malformed("event frame", "invalid length")
	}
	count := binary.BigEndian.Uint32(b[overhead-4:])
	if count == 0 || uint64(count)*recordOverhead > uint64(h.Length)-uint64(fixed) {
		return FrameInfo{}, malformed("event frame", "invalid count")
	}
	return FrameInfo{Count: count, Size: HeaderLen + int(h.Length), HasMetadata: hasMetadata}, nil
}

// AppendWithSkip appends a copy of offsetFrame that includes a count of skipped offsets (flags 0x0824). offsetFrame
// must be one whole frame without metadata.
func AppendWithSkip(dst, offsetFrame []byte, skipped uint64) []byte {
	mustBeOffsetFrame(offsetFrame)
	dst = AppendHeader(dst, offsetFrameFlags|FlagEventSkipped, len(offsetFrame)-HeaderLen+8)
	dst = append(dst, offsetFrame[HeaderLen:HeaderLen+8]...)
	dst = binary.BigEndian.AppendUint64(dst, skipped)
	return append(dst, offsetFrame[HeaderLen+8:]...)
}

// AppendAsPlain appends the offset frame without its offset (flags 0x0004).
// offsetFrame must be one whole frame without metadata.
func AppendAsPlain(dst, offsetFrame []byte) []byte {
	mustBeOffsetFrame(offsetFrame)
	dst = AppendHeader(dst, plainFrameFlags, len(offsetFrame)-HeaderLen-8)
	return append(dst, offsetFrame[HeaderLen+8:]...)
}

// AppendFrom appends a copy of offsetFrame without the records below the given offset. It returns an error if no
// records remain, or if offsetFrame is not one whole, well-formed frame.
func AppendFrom(dst, offsetFrame []byte, from uint64) ([]byte, error) {
	fi, err := PeekOffsetFrame(offsetFrame)
	if err != nil {
		return dst, err
	}
	switch {
	case fi.Size != len(offsetFrame):
		return dst, malformed("offset frame", "not one whole frame")
	case from <= fi.Base:
		return append(dst, offsetFrame...), nil
	case from-fi.Base >= uint64(fi.Count):
		return dst, malformed("offset frame", "frame ends before the requested offset")
	}
	r, err := FrameRecords(offsetFrame)
	if err != nil {
		return dst, err
	}
	return AppendOffsetFrame(dst, from, r.Slice(uint32(from-fi.Base), r.Count)), nil
}

// mustBeOffsetFrame panics unless b is one whole offset frame without metadata. Its callers receive frames that the
// tail ring or the log has already validated.
func mustBeOffsetFrame(b []byte) {
	if len(b) < OffsetFrameOverhead || Flags(binary.BigEndian.Uint16(b[6:])) != offsetFrameFlags ||
		uint64(binary.BigEndian.Uint32(b[8:]))+HeaderLen != uint64(len(b)) {
		panic("wire: invariant: argument is one whole offset frame")
	}
}
