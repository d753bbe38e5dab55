package kafkatest

import (
	"bytes"
	"context"
	"encoding/binary"
	"hash/crc32"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Partition names a partition of a topic.
type Partition struct {
	Topic string
	Index int32
}

// Record is a record to produce, or a fetched one. A nil Key or Value is null.
type Record struct {
	Offset     int64 // ignored by Produce
	Key, Value []byte
	TimeMillis int64
}

// Batch is a batch of an idempotent producer in epoch 0. Sequence is the number of its first record.
type Batch struct {
	Producer int64
	Sequence int32
	Records  []Record
	Headers  []kmsg.Header // of every record
	// Compressor compresses the records unless it is nil.
	Compressor kgo.Compressor
}

// Message returns the batch as Produce sends it, without its length and checksum.
func (b Batch) Message() *kmsg.RecordBatch {
	n := int32(len(b.Records))
	out := kmsg.RecordBatch{Magic: 2, ProducerID: b.Producer, FirstSequence: b.Sequence, NumRecords: n, LastOffsetDelta: n - 1}
	out.FirstTimestamp = b.Records[0].TimeMillis
	for i, r := range b.Records {
		encoded := kmsg.Record{OffsetDelta: int32(i), TimestampDelta64: r.TimeMillis - out.FirstTimestamp, Key: r.Key, Value: r.Value, Headers: b.Headers}
		encoded.Length = int32(len(encoded.AppendTo(nil)) - 1)
		out.Records, out.MaxTimestamp = encoded.AppendTo(out.Records), max(out.MaxTimestamp, r.TimeMillis)
	}
	if b.Compressor != nil {
		data, codec := b.Compressor.Compress(new(bytes.Buffer), out.Records)
		out.Records, out.Attributes = data, int16(codec)
	}
	return &out
}

// EncodeBatch encodes b with the length and checksum of its contents.
func EncodeBatch(b *kmsg.RecordBatch) []byte {
	data := b.AppendTo(nil)
	binary.BigEndian.PutUint32(data[8:], uint32(len(data)-12))
	binary.BigEndian.PutUint32(data[17:], crc32.Checksum(data[21:], crc32.MakeTable(crc32.Castagnoli)))
	return data
}

// Produce pipelines one request for each batch. It returns the first offsets of the batches before the first error.
func (c *Client) Produce(ctx context.Context, p Partition, batches ...Batch) (offsets []int64, _ error) {
	var requests []kmsg.Request
	for _, b := range batches {
		requests = append(requests, &kmsg.ProduceRequest{Version: 9, Acks: -1, Topics: []kmsg.ProduceRequestTopic{
			{Topic: p.Topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: p.Index, Records: EncodeBatch(b.Message())}}},
		}})
	}
	responses, err := Pipeline[*kmsg.ProduceResponse](ctx, c, requests...)
	for _, r := range responses {
		result := r.Topics[0].Partitions[0]
		if result.ErrorCode != 0 {
			return offsets, codeError(result.ErrorCode, result.ErrorMessage)
		}
		offsets = append(offsets, result.BaseOffset)
	}
	return offsets, err
}

// Fetch returns the records of one response from an offset on, and the high watermark.
func (c *Client) Fetch(ctx context.Context, p Partition, offset int64, wait time.Duration) (records []Record, end int64, _ error) {
	response, err := c.FetchRaw(ctx, p, offset, wait)
	if err != nil {
		return nil, 0, err
	}
	if response.PreferredReadReplica >= 0 { // this broker returns no records to the rack, so the next request dials again
		c.Close()
	}
	parsed, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: offset}, response, Decompressor{}, nil)
	for _, r := range parsed.Records {
		records = append(records, Record{Offset: r.Offset, Key: r.Key, Value: r.Value, TimeMillis: r.Timestamp.UnixMilli()})
	}
	return records, parsed.HighWatermark, parsed.Err
}

// FetchRaw is like Fetch, but returns the partition's response without decoding its batches or its error code.
func (c *Client) FetchRaw(ctx context.Context, p Partition, offset int64, wait time.Duration) (*kmsg.FetchResponseTopicPartition, error) {
	const maxBytes = 1 << 20
	response, err := Call[*kmsg.FetchResponse](ctx, c, &kmsg.FetchRequest{
		Version: 12, Rack: c.Rack, ReplicaID: -1, MaxWaitMillis: int32(wait.Milliseconds()), MinBytes: 1, MaxBytes: maxBytes,
		Topics: []kmsg.FetchRequestTopic{
			{Topic: p.Topic, Partitions: []kmsg.FetchRequestTopicPartition{{Partition: p.Index, FetchOffset: offset, PartitionMaxBytes: maxBytes}}},
		},
	})
	if err != nil {
		return nil, err
	}
	return &response.Topics[0].Partitions[0], nil
}

// The special times of ListOffset.
const (
	Latest   = -1
	Earliest = -2
)

// ListOffset returns the offset for a time in Unix milliseconds.
func (c *Client) ListOffset(ctx context.Context, p Partition, millis int64) (int64, error) {
	response, err := Call[*kmsg.ListOffsetsResponse](ctx, c, &kmsg.ListOffsetsRequest{Version: 6, Topics: []kmsg.ListOffsetsRequestTopic{
		{Topic: p.Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: p.Index, Timestamp: millis}}},
	}})
	if err != nil {
		return 0, err
	}
	result := response.Topics[0].Partitions[0]
	return result.Offset, kerr.ErrorForCode(result.ErrorCode)
}
