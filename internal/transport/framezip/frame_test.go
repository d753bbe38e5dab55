package framezip

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"testing"

	"felix.dev/felix/broker/wire"
)

func frameOf(payload []byte) []byte {
	return append(wire.AppendHeader(nil, wire.FlagEvents, len(payload)), payload...)
}

func compress(t testing.TB, frames []byte) []byte {
	t.Helper()
	out, err := Append(nil, frames)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func TestRoundTrip(t *testing.T) {
	for _, size := range []int{minPayload, 70_000, windowBytes + 1, wire.MaxPayload} {
		payload := bytes.Repeat([]byte("ab"), size)[:size]
		frame := compress(t, frameOf(payload))
		if h, err := wire.ParseHeader(frame); err != nil || h.Flags != Flags || int(h.Length) != len(frame)-wire.HeaderLen {
			t.Fatalf("%d bytes: header %+v, %v", size, h, err)
		}
		flags, got, err := Expand(nil, frame[wire.HeaderLen:])
		if err != nil || flags != wire.FlagEvents || !bytes.Equal(got, payload) {
			t.Errorf("%d bytes: got %d with flags %#x, %v", size, len(got), flags, err)
		}
	}
}

func TestSmallAndRandomFramesStayPlain(t *testing.T) {
	noise := make([]byte, 4096)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	small, random, zeros := frameOf(make([]byte, minPayload-1)), frameOf(noise), frameOf(make([]byte, 4096))
	if got := compress(t, slices.Concat(small, zeros, random)); !bytes.Equal(got, slices.Concat(small, compress(t, zeros), random)) {
		t.Error("a frame that does not benefit was changed")
	}
}

func TestWrongSizeIsRejected(t *testing.T) {
	payload := compress(t, frameOf(make([]byte, 1<<20)))[wire.HeaderLen:]
	for _, size := range []uint32{0, 1<<20 - 1, 1<<20 + 1, wire.MaxPayload + 1} {
		binary.BigEndian.PutUint32(payload[2:], size)
		if _, got, err := Expand(nil, payload); err == nil {
			t.Errorf("declared size %d: got %d bytes", size, len(got))
		}
	}
}

func FuzzExpand(f *testing.F) {
	f.Add(compress(f, frameOf(make([]byte, 1000)))[wire.HeaderLen:])
	f.Add([]byte{0})
	f.Fuzz(func(t *testing.T, payload []byte) {
		_, got, err := Expand(nil, payload)
		if err == nil && (len(got) > wire.MaxPayload || len(got) != int(binary.BigEndian.Uint32(payload[2:]))) {
			t.Errorf("got %d bytes", len(got))
		}
	})
}
