package server

import (
	"cmp"
	"context"
	"math"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

var (
	_ = handleShard(shardHandler[*wire.StreamRead]{
		features: wire.FeatureStreamRead, featuresHi: wire.FeatureHiRecordMetadata,
		action: auth.StreamSubscribe, responseBytes: wire.MaxReadBytes, serve: streamRead,
	})
	_ = handleShard(shardHandler[*wire.OffsetForTime]{
		features: wire.FeatureRecordTimestamps, action: auth.StreamSubscribe, serve: offsetForTime,
	})
)

func streamRead(ctx context.Context, c *call, m *wire.StreamRead) (wire.Message, error) {
	o := stream.ReadOptions{
		From:       m.From,
		MaxRecords: int(min(cmp.Or(m.MaxRecords, wire.MaxReadRecords), wire.MaxReadRecords)),
		MaxBytes:   int(min(cmp.Or(m.MaxBytes, wire.MaxReadBytes), wire.MaxReadBytes)),
	}
	if m.End != nil {
		if o.End = *m.End; o.End <= o.From {
			return &wire.StreamRecords{NextOffset: m.From, RequestID: m.RequestID}, nil
		}
	}
	records, next, err := c.shard.Read(ctx, o)
	if err != nil {
		return nil, err
	}
	page := &wire.StreamRecords{Records: make([]wire.StreamRecord, len(records)), NextOffset: next, RequestID: m.RequestID}
	for i := range records {
		r, out := &records[i], &page.Records[i]
		*out = wire.StreamRecord{Offset: r.Offset, Payload: r.Payload, Publisher: string(r.Publisher), TimestampMicros: uint64(r.TimeMicros)}
		if c.offer.FeaturesHi.Has(wire.FeatureHiRecordMetadata) {
			out.Keyed, out.Key, out.Headers = r.Keyed, r.Key, r.Headers
		}
	}
	return page, nil
}

func offsetForTime(ctx context.Context, c *call, m *wire.OffsetForTime) (wire.Message, error) {
	offset, found, err := c.shard.OffsetForTime(ctx, int64(min(m.AtMicros, math.MaxInt64)))
	if err != nil {
		return nil, err
	}
	response := &wire.OffsetValue{RequestID: m.RequestID}
	if found {
		response.Offset = &offset
	}
	return response, nil
}
