package dialer

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/broker/udp"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/transport"
	"felix.dev/felix/internal/transport/network"
	"felix.dev/felix/internal/transport/tcpmux"
)

const (
	// FallbackDelay is how long the preferred transport may take before the other is dialed too.
	FallbackDelay = 250 * time.Millisecond
	// uniStreamMargin is the number of event streams allowed beyond the subscription limit, for streams that are cancelled but
	// not yet closed on both sides.
	uniStreamMargin = 64
	// probedIdleTimeout is the idle timeout of a connection that the caller probes and times out itself. It is long,
	// because a QUIC broker sends keep-alives after half of it at the latest.
	probedIdleTimeout = 2 * time.Minute
)

// The values of Config.Transport.
const (
	transportQUIC      = "quic"
	transportTCP       = "tcp"
	transportAuto      = "auto"
	transportPreferTCP = "prefer-tcp"
)

// Config configures a Dialer. The fields are those of client.Config, with the defaults applied. If KeepAlive and
// IdleTimeout are 0, the caller must probe the connections.
type Config struct {
	Transport                                           string
	StreamWindow                                        uint64
	MaxSubscriptionsPerConn                             int
	DialTimeout, KeepAlive, IdleTimeout, SilenceTimeout time.Duration
	Peers                                               *transport.PeerDialer
	Network                                             network.Host
	Log                                                 *slog.Logger
}

// Dialer opens connections over the configured transport. It is safe for concurrent use.
type Dialer struct {
	transport string
	quic      *quic.Config
	tcp       *tcpmux.Config
	endpoint  *quic.Transport // nil if the transport is TCP
	peers     *transport.PeerDialer
	network   network.Host
	tcpConns  sync.WaitGroup
}

// New returns a Dialer. Unless the transport is TCP, it opens the UDP socket that all QUIC connections share.
func New(ctx context.Context, cfg *Config) (*Dialer, error) {
	d := &Dialer{transport: cfg.Transport, quic: QUICConfig(cfg), tcp: tcpConfig(cfg), peers: cfg.Peers, network: cfg.Network}
	if d.transport == transportTCP {
		return d, nil
	}
	socket, err := listenUDP(ctx, cfg)
	switch {
	case err != nil && d.transport != transportQUIC:
		cfg.Log.Warn("failed to open a UDP socket; using TCP", "error", err)
		d.transport = transportTCP
		return d, nil
	case err != nil:
		return nil, err
	}
	d.endpoint = &quic.Transport{Conn: socket}
	return d, nil
}

// listenUDP opens a wildcard socket, which is dual-stack, or IPv4 on a host without IPv6.
func listenUDP(ctx context.Context, cfg *Config) (net.PacketConn, error) {
	if cfg.Network != nil {
		return cfg.Network.ListenPacket(":0")
	}
	socket, report, err := udp.Listen(ctx, ":0", udp.Options{GRO: true, Log: cfg.Log})
	if err == nil && !report.GSO {
		cfg.Log.Warn("UDP segmentation offload (GSO) is unavailable or disabled; sending uses about twice the CPU")
	}
	return socket, err
}

// Dial connects to a resolved address. If checkPort is set, a QUIC handshake fails as soon as the port is found closed.
func (d *Dialer) Dial(ctx context.Context, addr string, conf *tls.Config, checkPort bool) (transport.Conn, error) {
	order := dialOrder(d.transport)
	dialTransport := func(ctx context.Context, name string) (transport.Conn, error) {
		conf := conf
		if name != order[0] {
			conf = conf.Clone()
			conf.ClientSessionCache = nil // the cache has one session per server name, so reserve it for the preferred transport
		}
		if name == transportTCP {
			return d.dialTCP(ctx, addr, conf)
		}
		if checkPort {
			var stop func()
			ctx, stop = whilePortOpen(ctx, d.network, addr)
			defer stop()
		}
		return d.dialQUIC(ctx, addr, conf)
	}
	if len(order) == 1 {
		return dialTransport(ctx, d.transport)
	}
	link, err := Race(ctx, order, FallbackDelay, dialTransport,
		func(err error) bool {
			// If TCP is dialed first, the certificate may be that of another program on the broker's TCP port.
			return order[0] == transportQUIC && errors.As(err, new(*tls.CertificateVerificationError))
		},
		func(late transport.Conn) { _ = late.CloseWithError(0, "another transport was faster") })
	if failed, ok := errors.AsType[*AllFailedError](err); ok {
		return nil, errors.Join(failed.Errs...)
	}
	return link, err
}

// dialOrder returns the transports that a value of Config.Transport dials, in order of preference.
func dialOrder(setting string) []string {
	switch setting {
	case transportAuto:
		return []string{transportQUIC, transportTCP}
	case transportPreferTCP:
		return []string{transportTCP, transportQUIC}
	}
	return []string{setting}
}

func (d *Dialer) dialQUIC(ctx context.Context, addr string, conf *tls.Config) (transport.Conn, error) {
	to, err := udpAddr(addr)
	if err != nil {
		return nil, err
	}
	c, err := d.endpoint.Dial(ctx, to, conf, d.quic)
	if err != nil {
		return nil, err
	}
	return transport.QUIC{Conn: c}, nil
}

func (d *Dialer) dialTCP(ctx context.Context, addr string, conf *tls.Config) (transport.Conn, error) {
	c, err := d.dialMux(ctx, addr, conf)
	if err != nil {
		return nil, err
	}
	d.tcpConns.Go(func() { <-c.Done() })
	return c, nil
}

func (d *Dialer) dialMux(ctx context.Context, addr string, conf *tls.Config) (*tcpmux.Conn, error) {
	if d.peers == nil {
		return tcpmux.Dial(ctx, d.network, addr, conf, d.tcp)
	}
	secured, err := d.peers.DialAddr(ctx, addr)
	if err != nil {
		return nil, err
	}
	return tcpmux.Client(ctx, secured, d.tcp)
}

// Close waits for the TCP connections to end and closes the UDP socket. The caller must have closed all connections.
func (d *Dialer) Close() error {
	d.tcpConns.Wait()
	if d.endpoint == nil {
		return nil
	}
	return errors.Join(d.endpoint.Close(), d.endpoint.Conn.Close())
}

func tcpConfig(cfg *Config) *tcpmux.Config {
	return &tcpmux.Config{
		StreamWindow:  int64(cfg.StreamWindow),
		ConnWindow:    int64(connectionWindow(cfg)),
		MaxUniStreams: int64(cfg.MaxSubscriptionsPerConn) + uniStreamMargin,
		KeepAlive:     cmp.Or(cfg.KeepAlive, probedIdleTimeout/2),
		IdleTimeout:   cmp.Or(cfg.IdleTimeout, probedIdleTimeout),
		Heartbeat:     min(cmp.Or(cfg.KeepAlive, wire.MinProbeInterval), cfg.SilenceTimeout/3),
	}
}

// connectionWindow returns a receive window large enough that stalled subscribers cannot block the others. Unread bytes
// count against the connection, so the window must cover all streams at once. A further quarter must stay free, because
// quic-go grants new credit only after a quarter of the window has been read.
func connectionWindow(cfg *Config) uint64 {
	streams := uint64(cfg.MaxSubscriptionsPerConn+1) * cfg.StreamWindow
	return (streams*4 + 2) / 3
}

// QUICConfig returns the QUIC settings. The receive windows are fixed, which disables auto-tuning.
func QUICConfig(cfg *Config) *quic.Config {
	connWindow := connectionWindow(cfg)
	return &quic.Config{
		InitialPacketSize:              udp.InitialPacketSize,
		Versions:                       []quic.Version{quic.Version1},
		HandshakeIdleTimeout:           cfg.DialTimeout,
		MaxIdleTimeout:                 cmp.Or(cfg.IdleTimeout, probedIdleTimeout),
		KeepAlivePeriod:                cfg.KeepAlive,
		InitialStreamReceiveWindow:     cfg.StreamWindow,
		MaxStreamReceiveWindow:         cfg.StreamWindow,
		InitialConnectionReceiveWindow: connWindow,
		MaxConnectionReceiveWindow:     connWindow,
		MaxIncomingStreams:             -1,
		MaxIncomingUniStreams:          int64(cfg.MaxSubscriptionsPerConn) + uniStreamMargin,
	}
}
