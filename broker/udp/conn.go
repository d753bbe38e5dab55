package udp

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/net/ipv4"
)

// Conn is a UDP socket for quic-go. The package comment describes which methods may be called concurrently.
type Conn struct {
	c   *net.UDPConn
	raw syscall.RawConn

	batch *ipv4.PacketConn // performs batched reads if GRO is disabled
	gro   *groReader       // performs reads if GRO is enabled; otherwise nil

	largeHandshakes *handshakeBuffers // buffers for large handshakes; nil without Options.LargeHandshakes
	scatter         *scatterReader    // reads large handshakes without GRO; nil if largeHandshakes is nil

	// writeMsg is writeMsgUDP unless a test replaces it.
	writeMsg func(b, oob []byte, addr *net.UDPAddr) (n, oobn int, err error)
}

// quic-go detects these methods with type assertions.
var _ interface {
	net.PacketConn
	SyscallConn() (syscall.RawConn, error)
	SetReadBuffer(int) error
	SetWriteBuffer(int) error
	ReadMsgUDP(b, oob []byte) (n, oobn, flags int, addr *net.UDPAddr, err error)
	WriteMsgUDP(b, oob []byte, addr *net.UDPAddr) (n, oobn int, err error)
	ReadBatch(ms []ipv4.Message, flags int) (int, error)
} = (*Conn)(nil)

// newConn applies the socket options. On success, the returned Conn owns c.
func newConn(c *net.UDPConn, o Options) (*Conn, Report, error) {
	rc, err := c.SyscallConn()
	if err != nil {
		return nil, Report{}, err
	}
	conn := &Conn{c: c, raw: rc, batch: ipv4.NewPacketConn(c)}
	conn.writeMsg = conn.writeMsgUDP
	if o.LargeHandshakes {
		conn.largeHandshakes, conn.scatter = &handshakeBuffers{}, &scatterReader{}
	}
	report := Report{Wanted: max(o.ReadBuffer, o.WriteBuffer)}
	report.ReadBuffer, report.WriteBuffer = setBuffers(c, rc, o)
	report.GSO = gsoEnabled(rc)
	if o.GRO && enableGRO(rc) {
		report.GRO = true
		conn.gro = newGROReader(rc)
	}
	return conn, report, nil
}

// ReadBatch waits for a datagram and reads up to len(ms) datagrams, one per message. A datagram larger than its
// message's buffers is truncated, except as described at Options.LargeHandshakes. flags is ignored with GRO.
func (c *Conn) ReadBatch(ms []ipv4.Message, flags int) (int, error) {
	switch {
	case c.gro != nil:
		return c.gro.readBatch(ms, c.largeHandshakes)
	case c.largeHandshakes != nil:
		return c.scatter.readBatch(c.batch, ms, flags, c.largeHandshakes)
	}
	return c.batch.ReadBatch(ms, flags)
}

// ReadMsgUDP reads one datagram with its control messages.
func (c *Conn) ReadMsgUDP(b, oob []byte) (n, oobn, flags int, addr *net.UDPAddr, err error) {
	if c.gro == nil {
		return c.c.ReadMsgUDP(b, oob)
	}
	ms := [1]ipv4.Message{{Buffers: [][]byte{b}, OOB: oob}}
	if _, err := c.gro.readBatch(ms[:], nil); err != nil {
		return 0, 0, 0, nil, err
	}
	addr, _ = ms[0].Addr.(*net.UDPAddr)
	return ms[0].N, ms[0].NN, ms[0].Flags, addr, nil
}

// ReadFrom reads one datagram.
func (c *Conn) ReadFrom(b []byte) (int, net.Addr, error) {
	if c.gro == nil {
		return c.c.ReadFrom(b)
	}
	n, _, _, addr, err := c.ReadMsgUDP(b, nil)
	if err != nil {
		return 0, nil, err
	}
	return n, addr, nil
}

// WriteMsgUDP sends b as one datagram, or as several if oob sets UDP_SEGMENT. If the kernel rejects segmentation, the
// error is EIO. quic-go then sends the datagrams individually and disables GSO on that connection.
func (c *Conn) WriteMsgUDP(b, oob []byte, addr *net.UDPAddr) (n, oobn int, err error) {
	n, oobn, err = c.writeMsg(b, oob, addr)
	if err != nil && len(oob) > 0 {
		err = gsoError(err, oob)
	}
	return n, oobn, err
}

// writeMsgUDP sends b to addr. It converts addr to a netip.AddrPort, because sending to a net.UDPAddr allocates.
func (c *Conn) writeMsgUDP(b, oob []byte, addr *net.UDPAddr) (n, oobn int, err error) {
	if ap := addr.AddrPort(); ap.Addr().IsValid() {
		if trySend(c.raw, b, oob, ap) {
			return len(b), len(oob), nil
		}
		return c.c.WriteMsgUDPAddrPort(b, oob, ap)
	}
	return c.c.WriteMsgUDP(b, oob, addr) // package net treats an address without an IP as the local host
}

// WriteTo sends one datagram.
func (c *Conn) WriteTo(b []byte, addr net.Addr) (int, error) { return c.c.WriteTo(b, addr) }

// Close closes the socket and unblocks pending reads.
func (c *Conn) Close() error { return c.c.Close() }

// LocalAddr returns the bound address.
func (c *Conn) LocalAddr() net.Addr { return c.c.LocalAddr() }

// SetDeadline implements net.PacketConn.
func (c *Conn) SetDeadline(t time.Time) error { return c.c.SetDeadline(t) }

// SetReadDeadline implements net.PacketConn.
func (c *Conn) SetReadDeadline(t time.Time) error { return c.c.SetReadDeadline(t) }

// SetWriteDeadline implements net.PacketConn.
func (c *Conn) SetWriteDeadline(t time.Time) error { return c.c.SetWriteDeadline(t) }

// SyscallConn returns the raw socket, on which quic-go sets its own options.
func (c *Conn) SyscallConn() (syscall.RawConn, error) { return c.c.SyscallConn() }

// SetReadBuffer sets the receive buffer size. quic-go calls it if Listen obtained less than quic-go wants.
func (c *Conn) SetReadBuffer(bytes int) error { return c.c.SetReadBuffer(bytes) }

// SetWriteBuffer sets the send buffer size. quic-go calls it if Listen obtained less than quic-go wants.
func (c *Conn) SetWriteBuffer(bytes int) error { return c.c.SetWriteBuffer(bytes) }
