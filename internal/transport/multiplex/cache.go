package multiplex

import "felix.dev/felix/broker/wire"

// Cache gets and puts are small and frequent, so reflection would dominate their cost. This file encodes and decodes
// them directly, with the same results as the CBOR library, which handles all other messages and layouts.

// maxReusedNameBytes limits the total size of the names in Decoder.lastCache. Longer names are allocated each time.
const maxReusedNameBytes = 1 << 10

// appendDirectly encodes a cache get or put, a value read, or their responses. For other messages it returns dst and false.
func appendDirectly(dst []byte, message wire.Message) ([]byte, bool) {
	w := beginMap(dst)
	switch m := message.(type) {
	case *wire.CacheGet:
		w.cacheKey(&m.CacheRef, m.Key)
		w.optionalUint("request_id", m.RequestID)
	case *wire.CachePut:
		w.cacheKey(&m.CacheRef, m.Key)
		w.bytes("value", m.Value)
		w.optionalUint("request_id", m.RequestID)
		if m.TTLMillis == nil {
			w.null("ttl_ms")
		}
		w.optionalUint("ttl_ms", m.TTLMillis)
	case *wire.CacheValue:
		w.cacheKey(&m.CacheRef, m.Key)
		w.bytes("value", m.Value)
		w.optionalUint("version", m.Version)
		if m.ExpiresAtMillis != 0 {
			w.uint("expires_at_millis", m.ExpiresAtMillis)
		}
		w.optionalUint("request_id", m.RequestID)
	case *wire.CacheOK:
		w.uint("request_id", m.RequestID)
		w.optionalUint("version", m.Version)
	default:
		return appendValueMessage(dst, message)
	}
	return w.b, true
}

// decodeDirectly decodes a cache get or put, its response, or a value read. It returns nil for other or invalid input.
func (d *Decoder) decodeDirectly(typ, body []byte) (m wire.Message) {
	r := readMap(body)
	switch string(typ) {
	case "cache_get":
		m = &wire.CacheGet{CacheRef: d.cacheRef(&r), Key: r.text("key", ""), RequestID: r.optionalUint("request_id")}
	case "cache_put":
		m = &wire.CachePut{
			CacheRef: d.cacheRef(&r), Key: r.text("key", ""), Value: r.bytes("value"),
			RequestID: r.optionalUint("request_id"), TTLMillis: r.optionalUint("ttl_ms"),
		}
	case "cache_value":
		m = &wire.CacheValue{
			CacheRef: d.cacheRef(&r), Key: r.text("key", ""), Value: r.bytes("value"),
			Version: r.optionalUint("version"), ExpiresAtMillis: r.uint("expires_at_millis"), RequestID: r.optionalUint("request_id"),
		}
	case "value_get":
		return d.decodeValueGet(body)
	case "cache_ok":
		m = &wire.CacheOK{RequestID: r.uint("request_id"), Version: r.optionalUint("version")}
	}
	if !r.complete() {
		return nil
	}
	return m
}

func (w *mapWriter) cacheKey(ref *wire.CacheRef, key string) {
	w.text("tenant_id", ref.TenantID)
	w.text("namespace", ref.Namespace)
	w.text("cache", ref.Cache)
	w.text("key", key)
}

func (d *Decoder) cacheRef(r *mapReader) wire.CacheRef {
	last := d.lastCache
	ref := wire.CacheRef{TenantID: r.text("tenant_id", last.TenantID), Namespace: r.text("namespace", last.Namespace), Cache: r.text("cache", last.Cache)}
	if !r.failed && len(ref.TenantID)+len(ref.Namespace)+len(ref.Cache) <= maxReusedNameBytes {
		d.lastCache = ref
	}
	return ref
}
