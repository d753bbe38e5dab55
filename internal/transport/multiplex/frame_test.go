package multiplex

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/wire"
)

var frames = []Frame{
	{ID: 1},
	{ID: 2, Message: &wire.StateValue{}},
	{ID: 3, Message: &wire.StateValue{Value: []byte{}, Version: new(uint64(0))}},
	{ID: 4, Proxy: true, Origin: &wire.Origin{Subject: "alice", Connection: 9, Hops: 1}, Message: &wire.Commit{
		StreamRef: wire.StreamRef{Stream: "s"}, Changes: []wire.StateChange{{Op: wire.StatePut, Value: []byte{}}, {Op: wire.StateDelete}},
	}},
	{ID: 5, Message: &wire.PublishIf{Records: wire.RecordsOf([]byte("x")), Shard: new(uint32(0))}},
	{ID: 6, Message: &wire.ShardRedirect{Routing: wire.RoutingJump}},
}

func payloadOf(tb testing.TB, f Frame) []byte {
	tb.Helper()
	b, err := Append(nil, &f)
	if err != nil {
		tb.Fatal(err)
	}
	return b[wire.HeaderLen:]
}

func TestRoundTripKeepsEmptyAndAbsentApart(t *testing.T) {
	for _, want := range frames {
		payload := payloadOf(t, want)
		got, err := new(Decoder).Response(payload)
		clear(payload)
		if diff := cmp.Diff(want, got); diff != "" || err != nil {
			t.Errorf("%v: -want +got:\n%s", err, diff)
		}
	}
}

func TestVersion1Layout(t *testing.T) {
	const want = "kept" + "FLX1\x00\x01\x00\x00\x00\x00\x00\x20" + "\x01\x00\x00\x00\x00\x00\x00\x00\x00\x07\x08cache_ok" + "\xa1\x6arequest_id\x05"
	if got, err := Append([]byte("kept"), &Frame{ID: 7, Message: &wire.CacheOK{RequestID: 5}}); string(got) != want {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestLimits(t *testing.T) {
	got, err := Append([]byte("kept"), &Frame{ID: 1, Message: &wire.Commit{Event: make([]byte, wire.MaxPayload)}})
	if !errors.Is(err, ErrTooLarge) || string(got) != "kept" {
		t.Errorf("oversized frame: %d bytes, %v", len(got), err)
	}
	f, err := new(Decoder).Request(payloadOf(t, Frame{ID: 8, Message: &wire.Commit{Changes: make([]wire.StateChange, maxRequestList+1)}}))
	if !errors.Is(err, wire.ErrMalformed) || f.ID != 8 {
		t.Errorf("oversized list: ID %d, %v", f.ID, err)
	}
}

func FuzzDecodeRequest(f *testing.F) {
	for _, frame := range frames {
		f.Add(payloadOf(f, frame))
	}
	f.Fuzz(func(t *testing.T, payload []byte) {
		frame, err := new(Decoder).Request(payload)
		if err != nil {
			return
		}
		switch m := frame.Message.(type) {
		case nil, *wire.Unknown:
		case wire.ShardRequest:
			again, err := new(Decoder).Request(payloadOf(t, frame))
			if r, ok := again.Message.(wire.ShardRequest); err != nil || !ok || r.Target() != m.Target() {
				t.Errorf("forwarding changes the target of %+v: %v", m, err)
			}
		default:
			t.Errorf("decoded %T as a request", m)
		}
	})
}
