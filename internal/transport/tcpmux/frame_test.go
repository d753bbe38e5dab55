package tcpmux

import (
	"bytes"
	"encoding/hex"
	"errors"
	"io"
	"maps"
	"math"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/internal/testkit"
)

func TestWireFormat(t *testing.T) {
	s := settings{1, 2, [2]int64{3, 4}, 5}
	const want = "0000000000000001" + "0000000000000002" + "0000000000000003" + "0000000000000004" + "0000000000000005" +
		"05" + "00000003" + "00040000"
	if got := hex.EncodeToString(header{frameStreamCredit, 3, 256 << 10}.append(s.append(nil))); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	for want, got := range []frameType{
		frameData, frameOpen, frameFin, frameReset, frameStop, frameStreamCredit, frameConnCredit, frameOpenCredit, framePing, framePong, frameClose,
	} {
		if int(got) != want {
			t.Errorf("frame type %d is now %d", want, got)
		}
	}
}

func tinyConfig() *Config {
	cfg := testConfig()
	cfg.StreamWindow, cfg.ConnWindow, cfg.MaxStreams, cfg.MaxUniStreams = 16, 24, 2, 2
	return cfg
}

func encode(frames []header) []byte {
	var b []byte
	for _, h := range frames {
		if b = h.append(b); h.typ == frameData && h.value <= maxDataBytes {
			b = append(b, make([]byte, h.value)...)
		}
	}
	return b
}

// violations maps part of an error message to the client's frames that cause it.
var violations = map[string][]header{
	"unknown frame type":           {{99, 0, 0}},
	"unknown stream kind":          {{frameOpenCredit, 2, 1}},
	"stream 4 opened out of order": {{frameOpen, 4, 0}},
	"stream 1 opened out of order": {{frameOpen, 1, 0}},
	"stream limit":                 {{frameOpen, 0, 0}, {frameOpen, 4, 0}, {frameOpen, 8, 0}},
	"invalid stream 0":             {{frameData, 0, 1}},
	"invalid stream 2":             {{frameOpen, 2, 0}, {frameStop, 2, 0}},
	"invalid stream 4":             {{frameFin, 4, 0}},
	"frame of 0 bytes":             {{frameData, 0, 0}},
	"frame of 131073 bytes":        {{frameData, 0, maxDataBytes + 1}},
	"credit of stream 0":           {{frameOpen, 0, 0}, {frameData, 0, 17}},
	"connection's credit":          {{frameOpen, 0, 0}, {frameOpen, 4, 0}, {frameData, 0, 16}, {frameData, 4, 9}},
	"CLOSE reason":                 {{frameClose, 0, maxReasonBytes + 1}},
	"credit exceeds":               slices.Repeat([]header{{frameConnCredit, 0, math.MaxUint32}}, 1025),
}

func TestProtocolViolationsCloseConnection(t *testing.T) {
	for want, frames := range violations {
		synctest.Test(t, func(t *testing.T) {
			c, peer := rawPeer(t, tinyConfig())
			_, _ = peer.Write(encode(frames))
			if err := closeReason(c); !errors.As(err, new(*quic.TransportError)) || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want a violation with %q", err, want)
			}
		})
	}
}

// FuzzFrames checks that no input breaks the accounting, exceeds a limit or leaves a goroutine blocked.
func FuzzFrames(f *testing.F) {
	for _, name := range slices.Sorted(maps.Keys(violations)) {
		f.Add(encode(violations[name][:min(4, len(violations[name]))]), true)
	}
	f.Add(encode([]header{{frameOpen, 0, 0}, {frameData, 0, 12}, {frameStreamCredit, 3, 9}, {frameFin, 0, 0}, {frameStop, 3, 1}}), true)
	f.Add(encode([]header{{frameOpen, 3, 0}, {frameData, 3, 12}, {frameReset, 3, 1}, {framePing, 0, 0}, {frameClose, 1, 0}}), false)
	f.Fuzz(func(t *testing.T, input []byte, server bool) {
		synctest.Test(t, func(t *testing.T) {
			side := uint32(clientSide)
			if server {
				side = serverSide
			}
			raw, peer := net.Pipe()
			c := plain(t, raw, side, tinyConfig())
			out, err := c.OpenUniStream(t.Context())
			testkit.Must(t, err)
			go func() { _, _ = out.Write(make([]byte, 20)) }()
			go func() { _, _ = io.Copy(io.Discard, peer) }()
			go echo(c)
			for piece := range slices.Chunk(input, headerLen) {
				if _, err := peer.Write(piece); err != nil {
					break
				}
				synctest.Wait()
				checkAccounting(t, c)
			}
			testkit.Must(t, peer.Close())
			if err := closeReason(c); errors.Is(err, io.EOF) {
				t.Errorf("the connection's error looks like a FIN: %v", err)
			}
		})
	})
}

func echo(c *Conn) {
	for {
		s, err := c.AcceptStream(c.Context())
		if err != nil {
			return
		}
		_, _ = io.CopyN(s, s, 40)
		s.CancelRead(0)
		_ = s.Close()
	}
}

func checkAccounting(t *testing.T, c *Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var buffered int64
	for _, s := range c.streams {
		for b := s.buffer.head; b != nil; b = b.next {
			buffered += int64(b.end - b.start)
		}
		if s.window.ungranted() < 0 || s.sendCredit < 0 {
			t.Errorf("stream %d: window %+v, send credit %d", s.id, s.window, s.sendCredit)
		}
	}
	if c.err == nil && (buffered != c.window.unread || buffered > c.cfg.ConnWindow || int64(len(c.streams)) > c.cfg.MaxStreams+c.cfg.MaxUniStreams+1) {
		t.Errorf("%d streams buffer %d bytes; window %+v", len(c.streams), buffered, c.window)
	}
}

func FuzzSettings(f *testing.F) {
	valid := testConfig().settings()
	f.Add(valid.append(nil))
	f.Add([]byte{0xff})
	f.Fuzz(func(t *testing.T, input []byte) {
		var b [settingsLen]byte
		copy(b[:], input)
		if s, err := parseSettings(&b); err == nil && (!bytes.Equal(s.append(nil), b[:]) || s.heartbeat() < 0) {
			t.Errorf("%x parsed as %+v", b, s)
		}
	})
}
