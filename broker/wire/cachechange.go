package wire

import (
	"encoding/binary"
	"strings"
)

// Size limits in bytes of a cache's keys and values. The broker rejects a larger write with CodeLimitExceeded.
const (
	MaxCacheKey   = 4 << 10
	MaxCacheValue = 8 << 20
)

// CacheLogPrefix precedes a cache's name to form the name of the cache's change log. Subscribe and StreamShards accept
// such a name and check cache permissions for it. No stream name has this prefix.
const CacheLogPrefix = "cache~"

// CacheChangeOverhead is the size of an encoded CacheChange without its key and value.
const CacheChangeOverhead = 11

const (
	changePut    = 1
	changeDelete = 2
)

// CacheChange is a record of a cache's change log. The offset of a put is the value's version.
type CacheChange struct {
	Deleted bool
	Key     []byte
	// ExpiresAtMillis is the expiry time in Unix milliseconds, or 0 if the value does not expire.
	ExpiresAtMillis uint64
	Value           []byte
}

// AppendCacheChange appends the encoding of c: u8 kind, u16 key length, key, u64 expiry and value.
func AppendCacheChange(dst []byte, c CacheChange) []byte {
	kind := byte(changePut)
	if c.Deleted {
		kind = changeDelete
	}
	dst = binary.BigEndian.AppendUint16(append(dst, kind), uint16(len(c.Key)))
	dst = binary.BigEndian.AppendUint64(append(dst, c.Key...), c.ExpiresAtMillis)
	return append(dst, c.Value...)
}

// ParseCacheChange decodes a record. The result refers to b.
func ParseCacheChange(b []byte) (CacheChange, error) {
	if len(b) < CacheChangeOverhead || b[0] != changePut && b[0] != changeDelete {
		return CacheChange{}, malformed("cache change", "too short or of an unknown kind")
	}
	end := 3 + int(binary.BigEndian.Uint16(b[1:]))
	if end+8 > len(b) {
		return CacheChange{}, malformed("cache change", "the key runs past the record")
	}
	return CacheChange{Deleted: b[0] == changeDelete, Key: b[3:end:end], ExpiresAtMillis: binary.BigEndian.Uint64(b[end:]), Value: b[end+8:]}, nil
}

// CacheFilter selects the cache keys that start with Prefix. The zero value selects all keys.
type CacheFilter struct {
	Prefix string `json:"prefix,omitempty"`
	// Exact selects only the key that equals Prefix.
	Exact bool `json:"exact,omitempty"`
}

// Matches reports whether the filter selects a key.
func (f CacheFilter) Matches(key []byte) bool {
	if !f.Exact {
		key = key[:min(len(key), len(f.Prefix))]
	}
	return string(key) == f.Prefix
}

// Object returns the resource for which the subscription needs permission: a stream, or keys of a cache.
func (m *Subscribe) Object() Target {
	t := Target{Tenant: m.TenantID, Namespace: m.Namespace}
	if t.Name, t.Cache = strings.CutPrefix(m.Stream, CacheLogPrefix); t.Cache {
		t.Key, t.Prefix = m.CacheFilter.Prefix, !m.CacheFilter.Exact
	}
	return t
}
