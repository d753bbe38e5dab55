package server

import (
	"bytes"
	"math"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

func TestPublishMetadata(t *testing.T) {
	var enabled atomic.Bool
	h := start(t, func(c *Config) { c.MetadataEnabled = enabled.Load })
	shard := shardsOf(h.memory("s", 1, nil))[0]
	c := h.dial()
	header := func(size int) wire.Metadata {
		return wire.Metadata(nil).Append(2, wire.Attributes{Headers: wire.Headers(nil).Append("n", make([]byte, size))})
	}
	keys := wire.Metadata(nil).Append(2, wire.Attributes{Keyed: true, Key: []byte("own")})
	for name, tt := range map[string]struct {
		features wire.Features
		enabled  bool
		meta     wire.Metadata
		code     wire.Code
		key      string
	}{
		"routing key":                {allFeatures, true, nil, 0, ""},
		"keys":                       {allFeatures, true, keys, 0, "own"},
		"keys in a mixed cluster":    {allFeatures, false, keys, 0, ""},
		"headers in a mixed cluster": {allFeatures, false, header(1), wire.CodeFeatureNotEnabled, ""},
		"large headers":              {allFeatures, true, header(wire.MaxHeaderBytes), wire.CodeLimitExceeded, ""},
		"forged publisher":           {allFeatures, true, wire.Metadata(nil).Append(2, wire.Attributes{Publisher: []byte("x")}), wire.CodeInvalidRequest, ""},
	} {
		enabled.Store(tt.enabled)
		k, p, before := c.authedAs("good", allFlags, tt.features), publish(1, "s", "a", "b"), shard.Mark()
		p.Keyed, p.Key, p.Records.Meta = true, []byte("k"), tt.meta
		k.publish(p)
		ack := k.ack()
		records, _, err := shard.Read(t.Context(), stream.ReadOptions{From: before})
		if err != nil || ack.Code != tt.code || ack.OK != (len(records) > 0) || ack.OK && string(records[1].Key) != tt.key {
			t.Errorf("%s: ack %+v, records %+v, error %v", name, ack, records, err)
		}
	}
}

// These are the forms that clients without the metadata extension receive.
func TestTimesAndPublishers(t *testing.T) {
	h := start(t, func(c *Config) { c.RecordPublishers = true })
	h.memory("s", 1, func(c *stream.Config) { c.Now = func() time.Time { return time.UnixMicro(77) } })
	c := h.dial()
	k := c.authedAs("good", allFlags|metadataFlags, allFeatures)
	k.publish(publish(1, "s", "", "b"))
	k.ack()
	ref := wire.StreamRef{TenantID: testTenant, Namespace: "default", Stream: "s"}
	k.send(&wire.Subscribe{TenantID: testTenant, Namespace: "default", Stream: "s", Start: new(wire.StartAt(1))})
	k.message()
	header, payload := c.acceptEvents().frame()
	e, err := wire.DecodeEvents(header.Flags, payload)
	if err != nil || header.Flags != 0x6024 || !bytes.Equal(e.Records.Bytes, wire.AppendTimedRecord(nil, 77, []byte("b"))) {
		t.Fatalf("flags %#x, events %+v, error %v", header.Flags, e, err)
	}
	k.send(&wire.StreamRead{StreamRef: ref, MaxRecords: 1, RequestID: 2})
	k.want(&wire.StreamRecords{Records: []wire.StreamRecord{{Payload: []byte{}, Publisher: string(e.Publisher), TimestampMicros: 77}}, NextOffset: 1, RequestID: 2})
	k.send(&wire.StreamRead{StreamRef: ref, End: new(uint64(0))})
	k.want(&wire.StreamRecords{Records: []wire.StreamRecord{}})
	k.send(&wire.StreamRead{StreamRef: ref, From: 3})
	k.want(&wire.SubscribeCursorError{Reason: wire.CursorInFuture, Requested: 3, Available: 2})
	k.send(&wire.OffsetForTime{StreamRef: ref, AtMicros: 77})
	k.want(&wire.OffsetValue{Offset: new(uint64(0))})
	k.send(&wire.OffsetForTime{StreamRef: ref, AtMicros: math.MaxUint64})
	k.want(&wire.OffsetValue{})
}
