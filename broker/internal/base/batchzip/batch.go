package batchzip

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"felix.dev/felix/broker/bufpool"
	"felix.dev/felix/broker/wire"
)

const (
	// HeaderLen is the size of the fixed part of a batch.
	HeaderLen = 48

	version = 1

	flagProducerTimes = 1
	flagWholeMetadata = 2

	// maxRegionBytes is the size of the largest record region that fits an offset frame.
	maxRegionBytes = wire.HeaderLen + wire.MaxPayload - wire.OffsetFrameOverhead
	// spareBytes follow the output of a decoder, which lets it detect the end of its input and use wide copies.
	spareBytes = 64
	// maxScratchBytes limits the temporary buffer of AppendFrame. A larger batch expands in place, because readers reserve
	// memory only for its frame.
	maxScratchBytes = 256 << 10
)

// ErrMalformed is wrapped by errors about a batch that cannot be parsed or expanded.
var ErrMalformed = errors.New("the compressed batch is malformed")

// Batch is a parsed compressed batch. Its slices alias the encoding.
type Batch struct {
	Codec   Codec
	Count   uint32
	Keyless uint32 // number of records without a key
	// Data contains Kafka's records, which decompress to RawBytes.
	Data     []byte
	RawBytes int
	// If ProducerTimes is set, the records' times are relative to FirstTime, and MaxTime is the latest. Both are in Unix
	// milliseconds. Otherwise all time deltas are 0.
	ProducerTimes      bool
	FirstTime, MaxTime int64

	// Size and Digest are the results of Records.Size and Digest for the expanded records.
	Size   int
	Digest uint64
	// Meta contains at least the metadata runs that precede the first record, such as the publisher and the sequence rule.
	Meta      wire.Metadata
	wholeMeta bool // if false, the metadata that Decode derives from Data follows Meta

	irregular    bool // whether Decode found a null whose length is not -1
	strictSnappy bool // whether Batch.Decompress found Snappy without extensions
}

// Digest returns the hash by which idempotent batches are compared. It covers only the payloads.
func Digest(r wire.Records) uint64 { return xxhash.Sum64(r.Bytes) ^ uint64(r.Count)<<32 }

// HighestTimestamp returns the latest timestamp of the records in Unix milliseconds, given the batch's append time.
func (b *Batch) HighestTimestamp(appendMicros int64) int64 {
	if b.ProducerTimes {
		return b.MaxTime
	}
	return appendMicros / 1000
}

// HasMetadata reports whether the expanded records have metadata.
func (b *Batch) HasMetadata() bool { return !b.wholeMeta || len(b.Meta) > 0 }

// Describe makes b expand to r, which has the same records as b.Data. The derived argument is the metadata from Decode.
func (b *Batch) Describe(r wire.Records, derived wire.Metadata) {
	prefix, found := bytes.CutSuffix(r.Meta, derived)
	b.Size, b.Digest, b.Meta, b.wholeMeta = r.Size(), Digest(r), prefix, !found
}

// EncodedLen returns the number of bytes that Append appends.
func (b *Batch) EncodedLen() int { return HeaderLen + len(b.Meta) + len(b.Data) }

// Append appends the encoding of b.
func (b *Batch) Append(dst []byte) []byte {
	var flags byte
	if b.ProducerTimes {
		flags |= flagProducerTimes
	}
	if b.wholeMeta {
		flags |= flagWholeMetadata
	}
	dst = append(slices.Grow(dst, b.EncodedLen()), version, byte(b.Codec), flags, 0)
	dst = binary.BigEndian.AppendUint32(dst, b.Count)
	dst = binary.BigEndian.AppendUint32(dst, uint32(b.Size))
	dst = binary.BigEndian.AppendUint32(dst, uint32(b.RawBytes))
	dst = binary.BigEndian.AppendUint64(dst, uint64(b.FirstTime))
	dst = binary.BigEndian.AppendUint64(dst, uint64(b.MaxTime))
	dst = binary.BigEndian.AppendUint64(dst, b.Digest)
	dst = binary.BigEndian.AppendUint32(dst, b.Keyless)
	return append(wire.AppendRecord(dst, b.Meta), b.Data...)
}

// FrameSize returns the size of the offset frame to which a batch expands, or 0 if header is shorter than HeaderLen.
func FrameSize(header []byte) int {
	if len(header) < HeaderLen {
		return 0
	}
	return wire.OffsetFrameOverhead + int(min(binary.BigEndian.Uint32(header[8:]), maxRegionBytes))
}

// Parse validates and decodes the header of a batch. It does not decompress the records.
func Parse(data []byte) (Batch, error) {
	if len(data) < HeaderLen {
		return Batch{}, fmt.Errorf("%w: the header is truncated", ErrMalformed)
	}
	codec, flags, rest := Codec(data[1]), data[2], data[HeaderLen:]
	if data[0] != version || codec == None || codec > Zstd || flags&^(flagProducerTimes|flagWholeMetadata) != 0 || data[3] != 0 {
		return Batch{}, fmt.Errorf("%w: unknown version, codec or flags %x", ErrMalformed, data[:4])
	}
	count, size, raw := binary.BigEndian.Uint32(data[4:]), binary.BigEndian.Uint32(data[8:]), binary.BigEndian.Uint32(data[12:])
	metaLen := binary.BigEndian.Uint32(data[44:])
	if count == 0 || count > size/4 || size > maxRegionBytes || raw > wire.MaxPayload || uint64(metaLen) >= uint64(len(rest)) {
		return Batch{}, fmt.Errorf("%w: the header has invalid sizes", ErrMalformed)
	}
	return Batch{
		Codec: codec, Count: count, Data: rest[metaLen:], RawBytes: int(raw),
		ProducerTimes: flags&flagProducerTimes != 0,
		FirstTime:     int64(binary.BigEndian.Uint64(data[16:])), MaxTime: int64(binary.BigEndian.Uint64(data[24:])),
		Size: int(size), Digest: binary.BigEndian.Uint64(data[32:]), Keyless: binary.BigEndian.Uint32(data[40:]),
		Meta: rest[:metaLen:metaLen], wholeMeta: flags&flagWholeMetadata != 0,
	}, nil
}

// ParseCounted is like Parse for a batch whose container also has the record count. It returns only that count.
func ParseCounted(count uint32, encoded []byte) (wire.Records, error) {
	b, err := Parse(encoded)
	if err == nil && b.Count != count {
		err = fmt.Errorf("%w: it has %d records instead of %d", ErrMalformed, b.Count, count)
	}
	return wire.Records{Count: count}, err
}

// Expand returns the records of an encoded batch. They alias the batch and the buffer, which the caller should give back.
func Expand(encoded []byte) (wire.Records, *bufpool.Buffer, error) {
	b, err := Parse(encoded)
	if err != nil {
		return wire.Records{}, nil, err
	}
	buf := bufpool.Take(b.RawBytes + spareBytes)
	r, err := b.expandInto(buf.B)
	if err != nil {
		buf.Give()
		return wire.Records{}, nil, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	return r, buf, nil
}

func (b *Batch) decompressStored(buf []byte) ([]byte, error) {
	if b.Codec == LZ4 {
		return decompressStoredLZ4(buf, b.Data)
	}
	return Decompress(buf, b.Codec, b.Data)
}

func (b *Batch) expandInto(buf []byte) (wire.Records, error) {
	raw, err := b.decompressStored(buf[: 0 : b.RawBytes+spareBytes])
	if err != nil {
		return wire.Records{}, err
	}
	r, err := b.Decode(raw[:0], raw)
	switch {
	case err != nil:
		return r, err
	case b.wholeMeta:
		r.Meta = b.Meta
	case len(b.Meta) > 0:
		r.Meta = slices.Concat(b.Meta, r.Meta)
	}
	if r.Size() != b.Size {
		return r, fmt.Errorf("the records have %d bytes, but the header specifies %d", r.Size(), b.Size)
	}
	return r, nil
}

// AppendFrame appends the offset frame to which an encoded batch expands. After an error it returns dst.
func AppendFrame(dst []byte, base uint64, encoded []byte) ([]byte, error) {
	b, err := Parse(encoded)
	if err != nil {
		return dst, err
	}
	size, rawSize := FrameSize(encoded), b.RawBytes+spareBytes
	var scratch []byte
	if rawSize <= maxScratchBytes {
		buf := bufpool.Take(rawSize)
		defer buf.Give()
		dst, scratch = slices.Grow(dst, size), buf.B
	} else {
		dst = slices.Grow(dst, max(size, rawSize))
		scratch = dst[len(dst):]
	}
	r, err := b.expandInto(scratch)
	if err != nil {
		return dst, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	out := dst[:len(dst)+size]
	copy(out[len(out)-len(r.Bytes):], r.Bytes) // first, because the frame's header may overwrite scratch
	wire.BeginMetadataFrame(dst, base, r.Count, r.Meta, len(r.Bytes))
	return out, nil
}

// Verify checks that an encoded batch from outside the cluster expands to a valid frame with the stated digest.
func Verify(encoded []byte) error {
	b, err := Parse(encoded)
	if err != nil {
		return err
	}
	buf := bufpool.Take(FrameSize(encoded))
	defer buf.Give()
	frame, err := AppendFrame(buf.B, 0, encoded)
	if err != nil {
		return err
	}
	r, err := wire.FrameRecords(frame)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	if Digest(r) != b.Digest {
		return fmt.Errorf("%w: the digest does not match", ErrMalformed)
	}
	return nil
}
