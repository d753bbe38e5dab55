package fakebroker

import (
	"crypto/tls"
	"errors"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/internal/transport"
	"felix.dev/felix/internal/transport/freeport"
	"felix.dev/felix/internal/transport/tcpmux"
)

const (
	idleTimeout   = 10 * time.Second
	maxStreams    = 2000
	maxUniStreams = 16
	streamWindow  = 16 << 20
	connWindow    = 32 << 20
)

type endpoint struct {
	transport.Listener
	closeSockets func()       // closes the sockets, as a crash does
	release      func() error // frees the remaining resources after the listener and its connections are closed
}

// listen opens the endpoint. If cfg.Addr is empty, listen reserves a port, so that the broker can restart on the same
// port.
func listen(cfg *Config) (*endpoint, error) {
	addr, err := netip.ParseAddrPort(cfg.Addr)
	if cfg.Addr == "" {
		addr, err = freeport.Reserve()
	}
	if err != nil {
		return nil, err
	}
	conf := &tls.Config{MinVersion: tls.VersionTLS13, NextProtos: []string{"felix/1"}, Certificates: []tls.Certificate{cfg.Identity.cert}}
	if cfg.TCP {
		return listenTCP(addr, conf)
	}
	return listenQUIC(addr, conf)
}

func listenQUIC(addr netip.AddrPort, conf *tls.Config) (*endpoint, error) {
	socket, err := net.ListenUDP("udp4", net.UDPAddrFromAddrPort(addr))
	if err != nil {
		return nil, err
	}
	t := &quic.Transport{Conn: socket}
	l, err := t.Listen(conf, &quic.Config{
		MaxIdleTimeout: idleTimeout, MaxIncomingStreams: maxStreams, MaxIncomingUniStreams: maxUniStreams,
		InitialStreamReceiveWindow: streamWindow, MaxStreamReceiveWindow: streamWindow,
		InitialConnectionReceiveWindow: connWindow, MaxConnectionReceiveWindow: connWindow,
	})
	if err != nil {
		return nil, errors.Join(err, socket.Close())
	}
	return &endpoint{
		Listener:     transport.QUICListener{Listener: l},
		closeSockets: func() { _ = socket.Close() },
		release:      func() error { return errors.Join(t.Close(), socket.Close()) },
	}, nil
}

func listenTCP(addr netip.AddrPort, conf *tls.Config) (*endpoint, error) {
	socket, err := net.ListenTCP("tcp4", net.TCPAddrFromAddrPort(addr))
	if err != nil {
		return nil, err
	}
	tracked := &trackingListener{Listener: socket}
	l := tcpmux.NewListener(tracked, conf, &tcpmux.Config{
		StreamWindow: streamWindow, ConnWindow: connWindow, MaxStreams: maxStreams, MaxUniStreams: maxUniStreams,
		IdleTimeout: idleTimeout, KeepAlive: idleTimeout / 3, Heartbeat: idleTimeout / 3,
	}, nil)
	return &endpoint{Listener: l, closeSockets: tracked.closeSockets, release: func() error { l.Wait(); return nil }}, nil
}

// trackingListener records the sockets that it accepts, so that Kill can close them.
type trackingListener struct {
	net.Listener
	accepted sync.Map
}

func (l *trackingListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err == nil {
		l.accepted.Store(c, nil)
	}
	return c, err
}

func (l *trackingListener) closeSockets() {
	_ = l.Close()
	for key := range l.accepted.Range {
		if c, ok := key.(net.Conn); ok {
			_ = c.Close()
		}
	}
}
