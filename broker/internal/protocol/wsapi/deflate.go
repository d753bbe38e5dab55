package wsapi

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/gobwas/httphead"
	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsflate"
	"github.com/klauspost/compress/flate"

	"felix.dev/felix/broker/internal/base/eventzip"
)

const (
	// ExtensionsHeader is the header that negotiates compression.
	ExtensionsHeader = "Sec-WebSocket-Extensions"
	// DeflateResponse accepts permessage-deflate (RFC 7692). Every message stands alone in both directions. A connection
	// therefore has no compressor or decompressor, and a token shares no window with another message.
	DeflateResponse = "permessage-deflate; server_no_context_takeover; client_no_context_takeover"

	// compressedBit is RSV1 in ws.Header.Rsv.
	compressedBit = 4
	// messageTail restores the sync marker that a sender removes, and adds a final block.
	messageTail = eventzip.SyncMarker + "\x01" + eventzip.SyncMarker
)

// brokenSafari matches Safari 15.0 to 15.3, which does not implement client_no_context_takeover correctly.
var brokenSafari = regexp.MustCompile(` Version/15\.[0-3]\b.* Safari/`)

// OffersDeflate reports whether a handshake has an offer that DeflateResponse accepts. An offer that limits the broker's
// window does not count, because shared blocks use the whole window.
func OffersDeflate(header http.Header) bool {
	offers, ok := httphead.ParseOptions([]byte(strings.Join(header.Values(ExtensionsHeader), ",")), nil)
	if !ok || brokenSafari.MatchString(header.Get("User-Agent")) {
		return false
	}
	return slices.ContainsFunc(offers, func(offer httphead.Option) bool {
		var p wsflate.Parameters
		return string(offer.Name) == wsflate.ExtensionName && p.Parse(offer) == nil && !p.ServerMaxWindowBits.Defined()
	})
}

// SendDeflatedNow is like SendNow for a Data message whose body is a result of eventzip.Cache.Append. The handshake must
// have had DeflateResponse.
func (w *Writer) SendDeflatedNow(id uint32, blocks []byte) error {
	prefix := [prefixBytes]byte{byte(Data)}
	binary.BigEndian.PutUint32(prefix[1:], id)
	var buf [2 * prefixBytes]byte
	stored := eventzip.AppendPrefix(buf[:0], prefix[:])
	return w.pushFrame(ws.OpBinary, compressedBit, stored, blocks[:len(blocks)-len(eventzip.SyncMarker)])
}

// compressedLimit returns the limit of a message before it is expanded. DEFLATE slightly enlarges random data.
func compressedLimit(limit int) int { return limit + limit/8 + 64 }

// inflaters has idle decompressors. One is in use only while a message that is in memory is expanded.
var inflaters = sync.Pool{New: func() any { return flate.NewReader(nil) }}

// expand decompresses a message, within the same limits as ReadMessage. It stops at the limit, so the size of a larger
// message is reported as limit+1.
func expand(compressed Message, limit int, on FrameHandler) (Message, error) {
	var in io.Reader = bytes.NewReader(compressed.Bytes)
	if !compressed.Truncated {
		in = bytes.NewReader(append(compressed.Bytes, messageTail...))
	}
	inflater, _ := inflaters.Get().(interface {
		io.Reader
		flate.Resetter
	})
	_ = inflater.Reset(in, nil) // never fails
	defer inflaters.Put(inflater)

	var m Message
	err := m.fill(inflater, limit, on)
	switch {
	case compressed.Truncated: // the beginning has the request's id, for the error response
		m.Truncated = true
		if compressed.Size > int64(compressedLimit(limit)) {
			m.Size = int64(limit) + 1
		}
	case err != nil:
		return Message{}, malformed("the compressed message is invalid: %v", err)
	}
	return m, nil
}

// fill reads r into an empty message until r ends, the limit is exceeded, or memory is refused.
func (m *Message) fill(r io.Reader, limit int, on FrameHandler) error {
	// Most messages are credit, and a browser compresses even those.
	const firstBytes = 128
	for allowed := 0; ; {
		if len(m.Bytes) == allowed {
			var next [1]byte
			if _, err := io.ReadFull(r, next[:]); err != nil {
				return ignoreEOF(err)
			}
			m.Size++
			step := min(limit-allowed, max(allowed, firstBytes))
			if step == 0 || allowed+step > freeBytes && !on.Reserve(step) {
				m.Truncated = true
				return nil
			}
			allowed += step
			m.Bytes = append(slices.Grow(m.Bytes, step), next[0])
			continue
		}
		n, err := r.Read(m.Bytes[len(m.Bytes):allowed])
		m.Bytes = m.Bytes[:len(m.Bytes)+n]
		m.Size += int64(n)
		if err != nil {
			return ignoreEOF(err)
		}
	}
}

func ignoreEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}
