package udp

import (
	"net"
	"time"
)

const (
	// InitialPacketSize is the quic.Config.InitialPacketSize of Felix endpoints. With IP
	// and UDP headers, quic-go's default of 1280 does not fit a link with MTU 1280. Path
	// MTU discovery raises the size after the handshake.
	InitialPacketSize = 1200

	// maxHandshakeBytes is the largest handshake datagram that is read in full; a larger one is truncated. Some Felix
	// clients pad handshake datagrams to 4096 bytes (16336 on macOS) when they dial a loopback address. quic-go reads
	// only 1452 bytes of a datagram, and a client learns that limit only during the handshake.
	maxHandshakeBytes = 16 << 10

	// remoteHandshakeRate is how many large handshake datagrams per second are read in full from non-loopback
	// addresses, such as the proxy behind a container's published port. Further ones are truncated. The rate limits the
	// memory that unauthenticated peers can occupy in quic-go's queues.
	remoteHandshakeRate = 256

	// longHeader is set in the first byte of QUIC handshake packets (RFC 9000, 17.2).
	longHeader = 0x80
)

// handshakeBuffers allocates buffers for handshake datagrams that are too large for the buffers that quic-go supplies.
type handshakeBuffers struct {
	windowStart time.Time // start of the current one-second window of remoteHandshakeRate
	remoteCount int       // buffers allocated for other hosts since windowStart
}

// grow replaces buffers[0] with a new buffer of size bytes if a handshake datagram does not fit, and reports whether it
// did. head is the start of the datagram. If h is nil, grow does nothing.
//
// The new buffer is never reused, because quic-go queues packets without copying them. The original buffer is not lost:
// quic-go pools it through a separate reference, and resets buffers[0] before the next read.
func (h *handshakeBuffers) grow(buffers [][]byte, head []byte, size int, from net.Addr) bool {
	if h == nil || len(buffers) != 1 || size <= len(buffers[0]) || size > maxHandshakeBytes ||
		len(head) == 0 || head[0]&longHeader == 0 || !h.admit(from) {
		return false
	}
	buffers[0] = make([]byte, size)
	return true
}

func (h *handshakeBuffers) admit(from net.Addr) bool {
	if a, ok := from.(*net.UDPAddr); ok && a.IP.IsLoopback() {
		return true
	}
	if now := time.Now(); now.Sub(h.windowStart) >= time.Second {
		h.windowStart, h.remoteCount = now, 0
	}
	h.remoteCount++
	return h.remoteCount <= remoteHandshakeRate
}
