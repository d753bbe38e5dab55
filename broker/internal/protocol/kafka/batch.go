package kafka

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/internal/base/batchzip"
	"felix.dev/felix/broker/stream"
)

// Layout of a record batch in format 2.
const (
	batchLengthAt, batchLengthEnd = 8, 12
	batchMagicAt                  = 16
	batchCRCAt, batchCRCEnd       = 17, 21
	batchHeaderBytes              = 61
	batchMagic                    = 2

	attributeCodec         = 0x07
	attributeAppendTime    = 0x08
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
	case b.Attributes&attributeCodec > int16(batchzip.Zstd):
		return b, errorf(kerr.UnsupportedCompressionType, "compression codec %d is unknown", b.Attributes&attributeCodec)
	case b.NumRecords <= 0 || b.LastOffsetDelta != b.NumRecords-1:
		return b, errorf(kerr.InvalidRecord, "the batch has %d records and a last offset delta of %d", b.NumRecords, b.LastOffsetDelta)
	case b.ProducerID >= 0 && (b.ProducerEpoch < 0 || b.FirstSequence < 0):
		return b, errorf(kerr.InvalidRecord, "the batch has a producer ID, but no epoch or sequence number")
	}
	return b, nil
}

// contentsOf returns the records of b, with the header fields that are needed to decode them.
func contentsOf(b *kmsg.RecordBatch) batchzip.Batch {
	return batchzip.Batch{
		Codec: batchzip.Codec(b.Attributes & attributeCodec), Count: uint32(b.NumRecords), Data: b.Records,
		ProducerTimes: true, FirstTime: b.FirstTimestamp,
	}
}

// appendBatch appends records with ascending offsets as one uncompressed batch.
func appendBatch(dst []byte, records []stream.Record, appendTime bool) []byte {
	b := batchzip.Batch{Count: uint32(len(records)), FirstTime: records[0].Timestamp(), MaxTime: records[0].Timestamp()}
	for i := range records {
		b.MaxTime = max(b.MaxTime, records[i].Timestamp())
	}
	start := len(dst)
	dst = beginBatch(dst, records[0].Offset, records[len(records)-1].Offset, &b, appendTime)
	var encoder batchzip.RecordEncoder
	for i := range records {
		r := &records[i]
		dst = encoder.Append(dst, int(r.Offset-records[0].Offset), r.Timestamp()-b.FirstTime, &r.Attributes, r.Payload)
	}
	return finishBatch(dst, start)
}

// beginBatch appends the header of a batch without a producer ID, and b.Data. appendTime selects LogAppendTime.
func beginBatch(dst []byte, first, last uint64, b *batchzip.Batch, appendTime bool) []byte {
	batch := kmsg.RecordBatch{
		FirstOffset: int64(first), PartitionLeaderEpoch: -1, Magic: batchMagic, Attributes: int16(b.Codec), LastOffsetDelta: int32(last - first),
		FirstTimestamp: b.FirstTime, MaxTimestamp: b.MaxTime, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
		NumRecords: int32(b.Count), Records: b.Data,
	}
	if appendTime {
		batch.Attributes |= attributeAppendTime
	}
	return batch.AppendTo(dst)
}

// finishBatch sets the length and checksum of the batch at dst[start:], and returns dst.
func finishBatch(dst []byte, start int) []byte {
	batch := dst[start:]
	binary.BigEndian.PutUint32(batch[batchLengthAt:], uint32(len(batch)-batchLengthEnd))
	binary.BigEndian.PutUint32(batch[batchCRCAt:], crc32.Checksum(batch[batchCRCEnd:], castagnoli))
	return dst
}
