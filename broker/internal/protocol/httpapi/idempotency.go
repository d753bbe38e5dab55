package httpapi

import (
	"net/http"
	"strings"

	"felix.dev/felix/broker/wire"
)

// idempotencyKey returns the message ID of a publish, or nil if it has none. The IETF draft quotes the value and most
// clients do not, so both forms name the same ID.
func idempotencyKey(header http.Header) ([]byte, error) {
	values := header.Values("Idempotency-Key")
	if len(values) == 0 {
		return nil, nil
	}
	id := values[0]
	if len(id) >= 2 && strings.HasPrefix(id, `"`) && strings.HasSuffix(id, `"`) {
		id = id[1 : len(id)-1]
	}
	if len(values) > 1 || id == "" || len(id) > wire.MaxMessageID {
		return nil, newError(wire.CodeInvalidRequest, wire.ReasonMessageID, "Idempotency-Key must be one value of 1 to %d bytes; nothing was written", wire.MaxMessageID)
	}
	return []byte(id), nil
}
