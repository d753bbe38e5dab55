package httpapi

import (
	"encoding/base64"
	"net/url"
	"slices"
	"strings"
	"sync"

	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/wire"
)

// keyParams are the query parameters of a key filter. Each can be repeated.
var keyParams = []string{"key", "key_prefix", "key_base64", "key_prefix_base64"}

// selectionParams returns the query parameters that select records, followed by params.
func selectionParams(params ...string) []string {
	return slices.Concat([]string{"shard", "from", "since", "last"}, keyParams, params)
}

// repeatable reports whether a query parameter of op may occur several times.
func (op operation) repeatable(name string) bool {
	return slices.Contains(keyParams, name) && slices.Contains(op.params, "key_prefix")
}

func parseKeyFilter(query url.Values) (wire.KeyFilter, error) {
	var texts [2][]string
	for i, name := range []string{"key", "key_prefix"} {
		texts[i] = query[name]
		for _, encoded := range query[name+"_base64"] {
			// Accept both alphabets, with or without padding. An unescaped + arrives as a space.
			b, err := base64.RawURLEncoding.DecodeString(strings.NewReplacer("+", "-", " ", "-", "/", "_").Replace(strings.TrimRight(encoded, "=")))
			if err != nil {
				return wire.KeyFilter{}, invalid("%s_base64 %.32q: must be base64", name, encoded)
			}
			texts[i] = append(texts[i], string(b))
		}
	}
	keys, err := wire.NewKeyFilter(texts[0], texts[1])
	if err != nil {
		return keys, service.KeyFilterError(err)
	}
	return keys, nil
}

// parseLast returns the position that the last parameter specifies, or fallback if it is absent.
func parseLast(query url.Values, fallback wire.Start) (wire.Start, error) {
	n, err := intParam(query, "last", 0, 1, wire.MaxLastRecords)
	switch {
	case n == 0:
		return fallback, err
	case query.Has("from") || query.Has("since"):
		return fallback, invalid("last cannot be combined with from or since")
	}
	return wire.StartAtLast(uint32(n)), nil
}

// historyTurn makes the history of a filtered response's shard follow those of the lower shards.
// A turn outlasts its subscription if the shard's leader moves.
type historyTurn struct {
	previous *historyTurn // nil for the first shard
	live     uint64       // offset at which the shard's history ends
	done     chan struct{}
	once     sync.Once
}

// await blocks until the earlier shards have sent their histories, or cancel is closed. The shard continues at start.
// t may be nil.
func (t *historyTurn) await(start uint64, cancel <-chan struct{}) {
	if t == nil {
		return
	}
	if t.previous != nil {
		select {
		case <-t.previous.done:
		case <-cancel:
		}
	}
	t.reached(start)
}

// reached ends the turn if the shard has sent its history. t may be nil.
func (t *historyTurn) reached(offset uint64) {
	if t != nil && offset >= t.live {
		t.once.Do(func() { close(t.done) })
	}
}
