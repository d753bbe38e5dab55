package seglog

import (
	"weak"

	"felix.dev/felix/broker/internal/base/batchzip"
)

// wideCache has the last sparse record above maxSparseBytes that a cursor decompressed, because reading it takes many
// pages. The pointer is weak, so that a stalled subscriber retains no memory.
type wideCache struct {
	base    uint64
	bodyCRC uint32
	plain   weak.Pointer[[]byte]
}

// expand returns a sparse record, without compression if it is wide and valid.
func (c *wideCache) expand(h *recordHeader, body []byte) Record {
	sparse := parseSparseHeader(body)
	if sparse.frameBytes <= maxSparseBytes || sparse.codec == batchzip.None {
		return h.record(body)
	}
	if plain := c.plain.Value(); plain != nil && c.base == h.base && c.bodyCRC == h.bodyCRC {
		return h.record(*plain)
	}
	plain := make([]byte, sparseHeaderLen, sparseHeaderLen+sparse.rawBytes+decoderSpareBytes)
	copy(plain, body)
	plain[0] = byte(batchzip.None)
	raw, err := batchzip.Decompress(plain[sparseHeaderLen:], sparse.codec, body[sparseHeaderLen:])
	if err != nil {
		return h.record(body) // reading it reports the corruption
	}
	plain = append(plain, raw...)
	*c = wideCache{h.base, h.bodyCRC, weak.Make(&plain)}
	return h.record(plain)
}
