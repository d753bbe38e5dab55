package multiplex

import (
	"bytes"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"felix.dev/felix/broker/wire"
)

// rapid.Make fills every field, so a new one fails this test until the fast path has or declines it.
func TestValueMessagesMatchLibrary(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		get, result := rapid.Make[wire.ValueGet]().Draw(t, "get"), rapid.Make[wire.ValueResult]().Draw(t, "result")
		usual := rapid.Bool().Draw(t, "usual")
		if usual {
			get.Shard, get.Incarnation = nil, ""
			if r := result.Record; r != nil {
				r.RecordFields, r.Keyed, r.Key = wire.RecordFields{}, true, append(r.Key, 'k')
			}
		}
		for _, m := range []wire.Message{&get, &result} {
			got, ok := appendDirectly([]byte("kept"), m)
			if want := append([]byte("kept"), libraryBytes(t, m)...); ok && !bytes.Equal(got, want) || usual && !ok {
				t.Fatalf("encode %s: got %x (direct: %v), want %x", m.MessageType(), got, ok, want)
			}
		}
		decoded := new(Decoder).decodeDirectly([]byte(get.MessageType()), libraryBytes(t, &get))
		if diff := cmp.Diff(wire.Message(&get), decoded); diff != "" && (usual || decoded != nil) {
			t.Fatalf("decode: -want +got:\n%s", diff)
		}
	})
}
