package dialer

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync/atomic"
	"syscall"

	"felix.dev/felix/broker/udp"
)

// udpSocket is the socket of one QUIC connection. It tracks whether the connection uses UDP segmentation offload (GSO),
// which quic-go does not report.
type udpSocket struct {
	*udp.Conn
	gso atomic.Bool
}

// WriteMsgUDP sends one or more datagrams.
func (s *udpSocket) WriteMsgUDP(b, oob []byte, addr *net.UDPAddr) (n, oobn int, err error) {
	n, oobn, err = s.Conn.WriteMsgUDP(b, oob, addr)
	s.observe(err)
	return n, oobn, err
}

// observe records the result of a write. After EIO, quic-go sends the connection's datagrams individually.
func (s *udpSocket) observe(err error) {
	if errors.Is(err, syscall.EIO) {
		s.gso.Store(false)
	}
}

// listenUDP opens a wildcard socket, which is dual-stack, or IPv4 on a host without IPv6. The flag gso is true while the
// socket uses segmentation offload. It is nil on a simulated network.
func (d *Dialer) listenUDP(ctx context.Context) (_ net.PacketConn, gso *atomic.Bool, _ error) {
	if d.network != nil {
		conn, err := d.network.ListenPacket(":0")
		return conn, nil, err
	}
	log := d.log
	if d.reported.Swap(true) {
		log = slog.New(slog.DiscardHandler)
	}
	conn, report, err := udp.Listen(ctx, ":0", udp.Options{GRO: true, Log: log})
	if err != nil {
		return nil, nil, err
	}
	if !report.GSO {
		log.Warn("UDP segmentation offload (GSO) is unavailable or disabled; sending uses about twice the CPU")
	}
	socket := &udpSocket{Conn: conn}
	socket.gso.Store(report.GSO)
	return socket, &socket.gso, nil
}
