package simnet

import (
	"bytes"
	"net"
	"os"
	"slices"
	"syscall"
	"time"
)

// socketBytes is the size of a UDP socket's receive buffer. Datagrams that do not fit are dropped.
const socketBytes = 8 << 20

// datagram is a UDP packet. If it has no sender address, it represents an ICMP port-unreachable error.
type datagram struct {
	data []byte
	from net.Addr
	at   time.Time // arrival time
}

// packetConn is a UDP socket. Network.mu guards it.
type packetConn struct {
	host     *Host
	addr     *net.UDPAddr
	public   *net.UDPAddr // the address that peers see
	cutFrom  []string     // the hosts that DropFlows has cut this socket off from
	remote   *net.UDPAddr // the peer of a connected socket; otherwise nil
	in       []datagram   // received datagrams, ordered by arrival time
	inBytes  int
	closed   bool
	deadline time.Time
	readable signal
}

// ListenPacket implements network.Host.
func (h *Host) ListenPacket(addr string) (net.PacketConn, error) {
	c, err := h.listenPacket(addr, nil)
	if err != nil {
		return nil, err
	}
	return h.n.withMTUDiscovery(c), nil
}

func (h *Host) dialUDP(port int) (net.Conn, error) {
	c, err := h.listenPacket(":0", &net.UDPAddr{IP: loopback, Port: port})
	if err != nil {
		return nil, err
	}
	return c, nil
}

func (h *Host) listenPacket(addr string, remote *net.UDPAddr) (*packetConn, error) {
	h.n.mu.Lock()
	defer h.n.mu.Unlock()
	port, err := h.bind("udp", addr, func(port int) bool { return h.n.sockets[port] != nil })
	if err != nil {
		return nil, err
	}
	c := &packetConn{host: h, addr: &net.UDPAddr{IP: loopback, Port: port}, remote: remote}
	c.public, h.n.sockets[port] = c.addr, c
	return c, nil
}

func (c *packetConn) ReadFrom(p []byte) (int, net.Addr, error) {
	n := c.host.n
	n.mu.Lock()
	defer n.mu.Unlock()
	for {
		var arrival time.Time
		switch {
		case c.closed:
			return 0, nil, opError("read", "udp", net.ErrClosed)
		case expired(c.deadline):
			return 0, nil, opError("read", "udp", os.ErrDeadlineExceeded)
		case len(c.in) == 0:
		case !expired(c.in[0].at):
			arrival = c.in[0].at
		default:
			d := c.in[0]
			c.in[0], c.in, c.inBytes = datagram{}, c.in[1:], c.inBytes-len(d.data)
			if d.from == nil {
				return 0, nil, opError("read", "udp", syscall.ECONNREFUSED)
			}
			return copy(p, d.data), d.from, nil
		}
		n.wait(&c.readable, arrival, c.deadline)
	}
}

func (c *packetConn) WriteTo(p []byte, to net.Addr) (int, error) {
	n := c.host.n
	n.mu.Lock()
	defer n.mu.Unlock()
	addr, ok := to.(*net.UDPAddr)
	switch {
	case c.closed:
		return 0, opError("write", "udp", net.ErrClosed)
	case !ok || addr == nil:
		return 0, opError("write", "udp", syscall.EINVAL)
	}
	there := link{c.host.name, n.owners[addr.Port]}
	n.sent[there] += len(p)
	delay, lost := n.transit(there)
	delay += delayNoise()
	switch receiver := n.sockets[addr.Port]; {
	case lost || n.isCut(there) || n.dropOversized(there, len(p)):
	case slices.Contains(c.cutFrom, there.to), receiver != nil && slices.Contains(receiver.cutFrom, there.from):
	case receiver != nil:
		receiver.receive(datagram{bytes.Clone(p), c.public, time.Now().Add(delay)})
	case c.remote != nil && !n.isCut(link{there.to, there.from}):
		c.receive(datagram{at: time.Now().Add(2 * delay)})
	}
	return len(p), nil
}

// delayNoise returns a delay of under 64 microseconds that is the same for all datagrams of a burst. A round-trip time that
// never changes would look like a lost path to udp.PathWatch.
func delayNoise() time.Duration {
	const goldenRatio = 0x9e3779b97f4a7c15
	return time.Duration(uint64(time.Now().UnixNano())*goldenRatio>>58) * time.Microsecond
}

func (c *packetConn) receive(d datagram) {
	if c.inBytes+len(d.data) > socketBytes {
		return
	}
	i := len(c.in)
	for i > 0 && c.in[i-1].at.After(d.at) {
		i--
	}
	c.in, c.inBytes = slices.Insert(c.in, i, d), c.inBytes+len(d.data)
	if i == 0 {
		c.readable.notify()
	}
}

func (c *packetConn) Read(p []byte) (int, error) {
	n, _, err := c.ReadFrom(p)
	return n, err
}

func (c *packetConn) Write(p []byte) (int, error) { return c.WriteTo(p, c.remote) }

func (c *packetConn) Close() error {
	c.host.n.mu.Lock()
	defer c.host.n.mu.Unlock()
	c.close()
	return nil
}

func (c *packetConn) close() {
	if !c.closed {
		c.closed = true
		delete(c.host.n.sockets, c.public.Port)
		c.readable.notify()
	}
}

func (c *packetConn) SetReadDeadline(t time.Time) error {
	c.host.n.mu.Lock()
	defer c.host.n.mu.Unlock()
	c.deadline = t
	c.readable.notify()
	return nil
}

func (c *packetConn) LocalAddr() net.Addr              { return c.addr }
func (c *packetConn) RemoteAddr() net.Addr             { return c.remote }
func (c *packetConn) SetDeadline(t time.Time) error    { return c.SetReadDeadline(t) }
func (c *packetConn) SetWriteDeadline(time.Time) error { return nil }

// quic-go logs a warning for a socket without these two methods.

func (c *packetConn) SetReadBuffer(int) error  { return nil }
func (c *packetConn) SetWriteBuffer(int) error { return nil }
