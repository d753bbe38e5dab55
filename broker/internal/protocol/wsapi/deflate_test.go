package wsapi

import (
	"bytes"
	"compress/flate"
	"errors"
	"math/rand/v2"
	"net/http"
	"slices"
	"testing"

	"github.com/gobwas/ws"
	"pgregory.net/rapid"
)

func deflated(message []byte) []byte {
	var out bytes.Buffer
	w, _ := flate.NewWriter(&out, flate.BestSpeed)
	_, _ = w.Write(message)
	_ = w.Flush()
	return out.Bytes()[:out.Len()-4]
}

func withBits(frame []byte, rsv byte) []byte {
	frame[0] |= rsv << 4
	return frame
}

// compressedFrames returns a message in two frames, with a ping between them.
func compressedFrames(payload []byte, split int) []byte {
	return slices.Concat(withBits(masked(ws.OpBinary, false, payload[:split]), compressedBit), masked(ws.OpPing, true, nil), masked(ws.OpContinuation, true, payload[split:]))
}

func TestCompressedMessageHasTheLimitsOfAPlainOne(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		whole := make([]byte, rapid.IntRange(0, 20*freeBytes).Draw(t, "size"))
		if rapid.Bool().Draw(t, "random") {
			_, _ = rand.NewChaCha8([32]byte{}).Read(whole)
		}
		limit := rapid.OneOf(rapid.IntRange(1, 16*freeBytes), rapid.IntRange(max(len(whole)-1, 1), len(whole)+1)).Draw(t, "limit")
		on := &recorder{budget: rapid.OneOf(rapid.IntRange(0, 32*freeBytes), rapid.Just(MaxMessage)).Draw(t, "budget")}
		payload := deflated(whole)
		r := bytes.NewReader(compressedFrames(payload, rapid.IntRange(0, len(payload)).Draw(t, "split")))
		m, err := ReadMessage(r, limit, true, on)
		ample := on.budget == MaxMessage
		switch {
		case err != nil || r.Len() != 0:
			t.Fatalf("ReadMessage: got %v and %d unread bytes, want neither", err, r.Len())
		case !bytes.HasPrefix(whole, m.Bytes) || !m.Truncated && (len(m.Bytes) != len(whole) || m.Size != int64(len(whole))):
			t.Fatalf("ReadMessage: got %d bytes, size %d, truncated %t; want a prefix of %d bytes", len(m.Bytes), m.Size, m.Truncated, len(whole))
		case len(m.Bytes) > min(limit, freeBytes+on.reserved):
			t.Fatalf("ReadMessage: got %d bytes, want at most the limit %d and the reservation %d", len(m.Bytes), limit, on.reserved)
		case ample && (m.Truncated != (len(whole) > limit) || m.Truncated != (m.Size > int64(limit))):
			t.Fatalf("ReadMessage of %d bytes with the limit %d: got size %d, truncated %t", len(whole), limit, m.Size, m.Truncated)
		}
	})
}

func TestInvalidCompressedFramesAreMalformed(t *testing.T) {
	valid := deflated(bytes.Repeat([]byte("text "), 100))
	for name, c := range map[string]struct {
		frames   []byte
		deflates bool
	}{
		"not negotiated":   {compressedFrames(valid, 1), false},
		"invalid block":    {compressedFrames([]byte("\x07\x07"), 1), true},
		"incomplete block": {compressedFrames([]byte("\x00\xff\x00\x00\xffabc"), 1), true},
		"ping":             {withBits(masked(ws.OpPing, true, nil), compressedBit), true},
		"continuation":     {append(masked(ws.OpBinary, false, nil), withBits(masked(ws.OpContinuation, true, valid), compressedBit)...), true},
		"another bit":      {withBits(masked(ws.OpBinary, true, valid), compressedBit|1), true},
	} {
		if _, err := ReadMessage(bytes.NewReader(c.frames), MaxLine, c.deflates, &recorder{}); !errors.Is(err, ErrMalformed) {
			t.Errorf("%s: got %v, want %v", name, err, ErrMalformed)
		}
	}
}

func TestOffersDeflate(t *testing.T) {
	const safari = "Mozilla/5.0 (iPhone) AppleWebKit/605.1.15 (KHTML, like Gecko) Version/"
	for _, c := range []struct {
		offer, agent string
		want         bool
	}{
		{"", "", false},
		{"permessage-deflate", "", true},
		{"permessage-deflate; client_max_window_bits", "", true},
		{"permessage-deflate; server_no_context_takeover; client_no_context_takeover", "", true},
		{"permessage-deflate; server_max_window_bits=10", "", false},
		{"permessage-deflate; server_max_window_bits=10, permessage-deflate", "", true},
		{"permessage-deflate; unknown", "", false},
		{"x-webkit-deflate-frame", "", false},
		{`;="`, "", false},
		{"permessage-deflate", safari + "15.3 Mobile/15E148 Safari/604.1", false},
		{"permessage-deflate", safari + "15.4 Mobile/15E148 Safari/604.1", true},
	} {
		header := http.Header{"User-Agent": {c.agent}}
		header.Set(ExtensionsHeader, c.offer)
		if got := OffersDeflate(header); got != c.want {
			t.Errorf("OffersDeflate(%q, %q): got %t, want %t", c.offer, c.agent, got, c.want)
		}
	}
}
