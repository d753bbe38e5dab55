package multiplex

import "felix.dev/felix/broker/wire"

// Like the messages of cache.go, a value read costs the broker no reflection. Rare fields are left to the library.

// appendValueMessage encodes a usual value read or its response. For other messages it returns dst and false.
func appendValueMessage(dst []byte, message wire.Message) ([]byte, bool) {
	w := beginMap(dst)
	switch m := message.(type) {
	case *wire.ValueGet:
		if m.Shard != nil || m.Incarnation != "" {
			return dst, false
		}
		w.text("tenant_id", m.TenantID)
		w.text("namespace", m.Namespace)
		w.text("stream", m.Stream)
		w.bytes("key", m.Key)
		w.uint("request_id", m.RequestID)
	case *wire.ValueResult:
		r := m.Record
		if r != nil && !isUsualValue(r) {
			return dst, false
		}
		if w.uint("shard", uint64(m.Shard)); r != nil {
			w.appendName("record")
			w.b = appendValueRecord(w.b, r)
		}
		w.uint("request_id", m.RequestID)
	default:
		return dst, false
	}
	return w.b, true
}

func isUsualValue(r *wire.StreamRecord) bool {
	return r.RecordFields == wire.RecordFields{} && r.Keyed && len(r.Key) > 0
}

func appendValueRecord(dst []byte, r *wire.StreamRecord) []byte {
	w := beginMap(dst)
	w.uint("offset", r.Offset)
	if w.bytes("payload", r.Payload); r.Publisher != "" {
		w.text("publisher", r.Publisher)
	}
	w.uint("timestamp_micros", r.TimestampMicros)
	w.flag("keyed")
	if w.bytes("key", r.Key); len(r.Headers) > 0 {
		w.bytes("headers", r.Headers)
	}
	return w.b
}

// decodeValueGet decodes a usual value read. It returns nil for other or invalid input.
func (d *Decoder) decodeValueGet(body []byte) wire.Message {
	r, last := readMap(body), d.lastStream
	ref := wire.StreamRef{TenantID: r.text("tenant_id", last.TenantID), Namespace: r.text("namespace", last.Namespace), Stream: r.text("stream", last.Stream)}
	m := &wire.ValueGet{StreamRef: ref, Key: r.bytes("key"), RequestID: r.uint("request_id")}
	if !r.complete() {
		return nil
	}
	if len(ref.TenantID)+len(ref.Namespace)+len(ref.Stream) <= maxReusedNameBytes {
		d.lastStream = ref
	}
	return m
}
