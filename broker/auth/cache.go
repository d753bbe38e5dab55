package auth

import (
	"crypto/sha256"
	"encoding/binary"
	"time"
)

// cacheKey is a hash of a tenant and a token, so that the cache does not store tokens.
type cacheKey [sha256.Size]byte

func newCacheKey(tenant, token string) cacheKey {
	// The length prefix makes the boundary between tenant and token unambiguous.
	buf := binary.AppendUvarint(make([]byte, 0, binary.MaxVarintLen64+len(tenant)+len(token)), uint64(len(tenant)))
	buf = append(buf, tenant...)
	buf = append(buf, token...)
	return sha256.Sum256(buf)
}

// verifyResult is the cacheable outcome of verifying a token. Exactly one of principal and rejection is set.
type verifyResult struct {
	principal *Principal
	rejection *Error
	keySet    *KeySet   // the keys used for the verification; the result is stale once they change
	expires   time.Time // when the cached result expires
}
