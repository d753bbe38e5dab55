package auth

import (
	"crypto/sha256"
	"encoding/binary"
	"time"
)

// cacheKey is a hash over tenant and token. The token itself is not kept.
type cacheKey [sha256.Size]byte

func keyOf(tenant, token string) cacheKey {
	// The length keeps bytes from being shifted between the two.
	buf := binary.AppendUvarint(make([]byte, 0, binary.MaxVarintLen64+len(tenant)+len(token)), uint64(len(tenant)))
	buf = append(buf, tenant...)
	buf = append(buf, token...)
	return sha256.Sum256(buf)
}

// outcome is what a verification came to: one of the two pointers is set.
type outcome struct {
	principal *Principal
	refusal   *Error
	set       *KeySet   // the keys it was decided with
	until     time.Time // not to be used from then on
}
