package multiplex

import (
	"bytes"
	"math"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"felix.dev/felix/broker/wire"
)

func libraryBytes(t rapid.TB, m wire.Message) []byte {
	var b bytes.Buffer
	if err := encoder.MarshalToBuffer(m, &b); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// rapid.Make fills every field, so a new one fails this test until the fast path has it.
func matchesLibrary[T any, M interface {
	*T
	wire.Message
}](t *rapid.T) {
	want := M(new(rapid.Make[T]().Draw(t, "message")))
	got, ok := appendDirectly([]byte("kept"), want)
	if encoded := append([]byte("kept"), libraryBytes(t, want)...); !ok || !bytes.Equal(got, encoded) {
		t.Fatalf("encoded %x, the library %x", got, encoded)
	}
	decoded := new(Decoder).decodeDirectly([]byte(want.MessageType()), got[len("kept"):])
	clear(got)
	if diff := cmp.Diff(wire.Message(want), decoded); diff != "" {
		t.Fatalf("-want +got:\n%s", diff)
	}
}

func TestCacheMessagesMatchLibrary(t *testing.T) {
	t.Run("get", rapid.MakeCheck(matchesLibrary[wire.CacheGet]))
	t.Run("put", rapid.MakeCheck(matchesLibrary[wire.CachePut]))
	t.Run("value", rapid.MakeCheck(matchesLibrary[wire.CacheValue]))
	t.Run("ok", rapid.MakeCheck(matchesLibrary[wire.CacheOK]))
}

func TestDecoderFollowsChangingNames(t *testing.T) {
	var d Decoder
	for _, ref := range []wire.CacheRef{
		{TenantID: "t", Namespace: "n", Cache: "c"},
		{TenantID: "t", Namespace: "n", Cache: "c"},
		{TenantID: "t", Namespace: "c", Cache: "n"},
		{TenantID: "u", Cache: "n"},
	} {
		want := Frame{ID: 1, Message: &wire.CacheGet{CacheRef: ref, Key: "k"}}
		payload := payloadOf(t, want)
		got, err := d.Request(payload)
		clear(payload)
		if diff := cmp.Diff(want, got); diff != "" || err != nil {
			t.Errorf("%v: -want +got:\n%s", err, diff)
		}
	}
	for range 2 {
		if _, err := d.Request(payloadOf(t, Frame{ID: 1, Message: &wire.CacheGet{CacheRef: wire.CacheRef{Cache: "\xff"}}})); err == nil {
			t.Error("accepted a name that is not UTF-8")
		}
	}
}

func TestCacheMessageInAnotherLayout(t *testing.T) {
	// The fields are reordered, and one is unknown.
	const payload = "\x01\x00\x00\x00\x00\x00\x00\x00\x00\x07\x08cache_ok" + "\xa3\x67version\x02\x61x\x80\x6arequest_id\x05"
	f, err := new(Decoder).Response([]byte(payload))
	if diff := cmp.Diff(wire.Message(&wire.CacheOK{RequestID: 5, Version: new(uint64(2))}), f.Message); diff != "" || err != nil {
		t.Errorf("%v: -want +got:\n%s", err, diff)
	}
}

func FuzzDecodeCacheMessage(f *testing.F) {
	ref := wire.CacheRef{TenantID: "t", Namespace: "n", Cache: "c"}
	for _, m := range []wire.Message{
		&wire.CacheGet{CacheRef: ref, Key: "\xff"},
		&wire.CachePut{CacheRef: ref, Key: strings.Repeat("k", 24), Value: []byte{}, TTLMillis: new(uint64(1 << 16))},
		&wire.CacheValue{CacheRef: ref, Value: make([]byte, 256), ExpiresAtMillis: math.MaxUint64},
		&wire.CacheValue{},
		&wire.ValueGet{StreamRef: wire.StreamRef{Stream: "s"}, Key: []byte("k")},
		&wire.CacheOK{RequestID: 255, Version: new(uint64(0))},
	} {
		b := libraryBytes(f, m)
		f.Add(m.MessageType(), b)
		f.Add(m.MessageType(), b[:len(b)-1])
		f.Add(m.MessageType(), append(b, 0))
	}
	f.Fuzz(func(t *testing.T, typ string, body []byte) {
		got := new(Decoder).decodeDirectly([]byte(typ), body)
		if got == nil {
			return
		}
		want := wire.NewMessage(typ)
		err := requestDecMode.Unmarshal(body, want)
		if diff := cmp.Diff(want, got); diff != "" || err != nil {
			t.Errorf("%v: -library +got:\n%s", err, diff)
		}
		if again, _ := appendDirectly(nil, got); !bytes.Equal(again, libraryBytes(t, got)) {
			t.Errorf("%+v is encoded as %x", got, again)
		}
	})
}
