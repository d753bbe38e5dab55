//go:build !linux

package udp

import (
	"net"
	"net/netip"
	"syscall"

	"golang.org/x/net/ipv4"
)

// groReader is a placeholder on systems without UDP_GRO.
type groReader struct{}

func trySend(syscall.RawConn, []byte, []byte, netip.AddrPort) bool { return false }

func newGROReader(syscall.RawConn) *groReader { return nil }

func (*groReader) readBatch([]ipv4.Message, *handshakeBuffers) (int, error) { return 0, net.ErrClosed }

func enableGRO(syscall.RawConn) bool { return false }

func gsoEnabled(syscall.RawConn) bool { return false }

func gsoError(err error, _ []byte) error { return err }

// setBuffers requests the buffer sizes. It returns zeros, because the effective sizes are unknown.
func setBuffers(c *net.UDPConn, _ syscall.RawConn, o Options) (read, write int) {
	_ = c.SetReadBuffer(o.ReadBuffer)
	_ = c.SetWriteBuffer(o.WriteBuffer)
	return 0, 0
}
