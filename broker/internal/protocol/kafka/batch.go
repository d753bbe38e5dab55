package kafka

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// Layout of a record batch in format 2.
const (
	batchLengthAt, batchLengthEnd = 8, 12
	batchMagicAt                  = 16
	batchCRCAt, batchCRCEnd       = 17, 21
	batchHeaderBytes              = 61
	batchMagic                    = 2

	attributeCodec         = 0x07
	attributeTransactional = 0x10
	attributeControl       = 0x20
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// parseBatch validates the header and checksum of a partition's data, which must be exactly one batch. The header is
// also returned with a checksum error, and is otherwise only valid without an error.
func parseBatch(data []byte) (b kmsg.RecordBatch, err error) {
	b.ProducerID = -1
	switch {
	case len(data) > batchMagicAt && data[batchMagicAt] != batchMagic:
		return b, errorf(kerr.UnsupportedForMessageFormat, "record format %d is not supported; use a client for Kafka 0.11 or later", data[batchMagicAt])
	case len(data) < batchHeaderBytes || int64(binary.BigEndian.Uint32(data[batchLengthAt:])) != int64(len(data)-batchLengthEnd) || b.ReadFrom(data) != nil:
		return b, errorf(kerr.InvalidRecord, "a partition's data must be exactly one record batch")
	case uint32(b.CRC) != crc32.Checksum(data[batchCRCEnd:], castagnoli):
		return b, errorf(kerr.CorruptMessage, "the batch's checksum is wrong")
	case b.Attributes&attributeTransactional != 0:
		return b, errNoTransactions
	case b.Attributes&attributeControl != 0:
		return b, errorf(kerr.InvalidRecord, "a client cannot write a control batch")
	case b.Attributes&attributeCodec > codecZstd:
		return b, errorf(kerr.UnsupportedCompressionType, "compression codec %d is unknown", b.Attributes&attributeCodec)
	case b.NumRecords <= 0 || b.LastOffsetDelta != b.NumRecords-1:
		return b, errorf(kerr.InvalidRecord, "the batch has %d records and a last offset delta of %d", b.NumRecords, b.LastOffsetDelta)
	case b.ProducerID >= 0 && (b.ProducerEpoch < 0 || b.FirstSequence < 0):
		return b, errorf(kerr.InvalidRecord, "the batch has a producer ID, but no epoch or sequence number")
	}
	return b, nil
}

// decodeRecords converts the uncompressed records of b. The result does not alias them. Its values are appended to the
// empty slice values, for which a capacity of len(records) suffices.
func decodeRecords(values []byte, b *kmsg.RecordBatch, records []byte, keepTimes bool) (wire.Records, error) {
	var (
		meta    wire.MetadataBuilder
		headers wire.Headers
		all     = kbin.Reader{Src: records}
	)
	for i := range b.NumRecords {
		r := kbin.Reader{Src: all.Span(int(all.Varint()))}
		r.Int8() // attributes, which are unused
		a := wire.Attributes{}
		if delta := r.Varlong(); keepTimes {
			a.HasProducerTime, a.ProducerTime = true, b.FirstTimestamp+delta
		}
		offsetDelta := r.Varint()
		a.Key = r.VarintBytes()
		value := r.VarintBytes()
		a.Keyed, a.Null = a.Key != nil, value == nil
		count := r.Varint()
		if count > wire.MaxHeaders {
			return wire.Records{}, errorf(kerr.InvalidRecord, "record %d has %d headers, and the limit is %d", i, count, wire.MaxHeaders)
		}
		headers = headers[:0]
		for h := range count {
			name, value := r.UnsafeVarintString(), r.VarintBytes()
			if headers = headers.Append(name, value); value == nil {
				a.NullHeaders |= 1 << h
			}
		}
		if !all.Ok() || !r.Ok() || len(r.Src) > 0 || count < 0 || offsetDelta != i {
			return wire.Records{}, errorf(kerr.InvalidRecord, "record %d is malformed", i)
		}
		if len(a.Key) > wire.MaxKey {
			return wire.Records{}, errorf(kerr.InvalidRecord, "record %d has a key of %d bytes, and the limit is %d", i, len(a.Key), wire.MaxKey)
		}
		if err := headers.Check(); err != nil {
			return wire.Records{}, errorf(kerr.InvalidRecord, "record %d: %v", i, err)
		}
		a.Headers = headers
		meta.Add(&a)
		values = wire.AppendRecord(values, value)
	}
	if len(all.Src) > 0 {
		return wire.Records{}, errorf(kerr.InvalidRecord, "the batch has data after its last record")
	}
	return wire.Records{Count: uint32(b.NumRecords), Bytes: values, Meta: meta.Metadata()}, nil
}

// timestamp returns a record's time in Unix milliseconds: the producer's, or else the append time.
func timestamp(r *stream.Record) int64 {
	if r.HasProducerTime {
		return r.ProducerTime
	}
	return r.TimeMicros / 1000
}

// appendBatch appends records with consecutive offsets as one uncompressed batch.
func appendBatch(dst []byte, records []stream.Record) []byte {
	b := kmsg.RecordBatch{
		FirstOffset: int64(records[0].Offset), PartitionLeaderEpoch: -1, Magic: batchMagic, LastOffsetDelta: int32(len(records) - 1),
		FirstTimestamp: timestamp(&records[0]), ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1, NumRecords: int32(len(records)),
	}
	b.MaxTimestamp = b.FirstTimestamp
	for i := range records {
		b.MaxTimestamp = max(b.MaxTimestamp, timestamp(&records[i]))
	}
	start := len(dst)
	dst = b.AppendTo(dst)
	var before, after []byte // the fields on either side of the value
	for i := range records {
		r := &records[i]
		before = kbin.AppendVarint(kbin.AppendVarlong(append(before[:0], 0), timestamp(r)-b.FirstTimestamp), int32(i))
		before = append(appendLength(before, r.Key, !r.Keyed), r.Key...)
		before = appendLength(before, r.Payload, r.Null)
		after = appendHeaders(after[:0], r.Headers, r.NullHeaders)
		dst = kbin.AppendVarint(dst, int32(len(before)+len(r.Payload)+len(after)))
		dst = append(append(append(dst, before...), r.Payload...), after...)
	}
	batch := dst[start:]
	binary.BigEndian.PutUint32(batch[batchLengthAt:], uint32(len(batch)-batchLengthEnd))
	binary.BigEndian.PutUint32(batch[batchCRCAt:], crc32.Checksum(batch[batchCRCEnd:], castagnoli))
	return dst
}

func appendLength(dst, field []byte, null bool) []byte {
	if null {
		return kbin.AppendVarint(dst, -1)
	}
	return kbin.AppendVarint(dst, int32(len(field)))
}

func appendHeaders(dst []byte, headers wire.Headers, nulls uint64) []byte {
	var count int32
	for range headers.All() {
		count++
	}
	dst = kbin.AppendVarint(dst, count)
	for name, value := range headers.All() {
		dst = append(appendLength(dst, name, false), name...)
		dst = append(appendLength(dst, value, nulls&1 != 0), value...)
		nulls >>= 1
	}
	return dst
}
