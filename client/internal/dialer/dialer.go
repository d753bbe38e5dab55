package dialer

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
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
	StreamWindow, MaxStreamWindow                       uint64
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
	peers     *transport.PeerDialer
	network   network.Host
	log       *slog.Logger
	reported  atomic.Bool    // whether a UDP socket has had its limitations logged
	sockets   sync.WaitGroup // counts the connections whose sockets are open
}

// New returns a Dialer.
func New(cfg *Config) *Dialer {
	return &Dialer{transport: cfg.Transport, quic: QUICConfig(cfg), tcp: tcpConfig(cfg), peers: cfg.Peers, network: cfg.Network, log: cfg.Log}
}

// listenUDP opens a wildcard socket, which is dual-stack, or IPv4 on a host without IPv6.
func (d *Dialer) listenUDP(ctx context.Context) (net.PacketConn, error) {
	if d.network != nil {
		return d.network.ListenPacket(":0")
	}
	log := d.log
	if d.reported.Swap(true) {
		log = slog.New(slog.DiscardHandler)
	}
	socket, report, err := udp.Listen(ctx, ":0", udp.Options{GRO: true, Log: log})
	if err == nil && !report.GSO {
		log.Warn("UDP segmentation offload (GSO) is unavailable or disabled; sending uses about twice the CPU")
	}
	return socket, err
}

// Dial connects to a resolved address. If checkPort is set, a QUIC handshake fails as soon as the port is found closed.
func (d *Dialer) Dial(ctx context.Context, addr string, conf *tls.Config, checkPort bool) (transport.Conn, error) {
	order := dialOrder(d.transport)
	var tcpErr error
	dialTransport := func(ctx context.Context, name string) (transport.Conn, error) {
		conf := conf
		if name != order[0] {
			conf = conf.Clone()
			conf.ClientSessionCache = nil // the cache has one session per server name, so reserve it for the preferred transport
		}
		if name == transportTCP {
			var link transport.Conn
			link, tcpErr = d.dialTCP(ctx, addr, conf)
			return link, tcpErr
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
	if err != nil && errors.As(tcpErr, new(*tls.CertificateVerificationError)) {
		return nil, errors.Join(tcpErr, err) // QUIC's timeout alone would hide the likely cause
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

// dialQUIC connects from a socket of its own. A new source port gets past a NAT that has stopped forwarding the old one.
func (d *Dialer) dialQUIC(ctx context.Context, addr string, conf *tls.Config) (transport.Conn, error) {
	to, err := udpAddr(addr)
	if err != nil {
		return nil, err
	}
	socket, err := d.listenUDP(ctx)
	if err != nil {
		return nil, err
	}
	endpoint := &quic.Transport{Conn: socket}
	closeSocket := func() { _, _ = endpoint.Close(), socket.Close() } // no data is pending, so an error is irrelevant
	settings := d.quic.Clone()
	if deadline, ok := ctx.Deadline(); ok {
		settings.HandshakeIdleTimeout = max(settings.HandshakeIdleTimeout, time.Until(deadline))
	}
	if d.network == nil && to.IP.IsLoopback() {
		// quic-go would mistake the queueing on a busy host for a long link.
		settings.MaxStreamReceiveWindow = settings.InitialStreamReceiveWindow
	}
	c, err := endpoint.Dial(ctx, to, conf, settings)
	if err != nil {
		closeSocket()
		return nil, err
	}
	d.sockets.Add(1)
	context.AfterFunc(c.Context(), func() {
		defer d.sockets.Done()
		closeSocket()
	})
	return transport.QUIC{Conn: c}, nil
}

func (d *Dialer) dialTCP(ctx context.Context, addr string, conf *tls.Config) (transport.Conn, error) {
	c, err := d.dialMux(ctx, addr, conf)
	if err != nil {
		return nil, err
	}
	d.sockets.Go(func() { <-c.Done() })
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

// Wait waits until the sockets of all connections are closed. The caller must have closed the connections.
func (d *Dialer) Wait() { d.sockets.Wait() }

func tcpConfig(cfg *Config) *tcpmux.Config {
	return &tcpmux.Config{
		StreamWindow:    int64(cfg.StreamWindow),
		MaxStreamWindow: int64(cfg.MaxStreamWindow),
		ConnWindow:      int64(connectionWindow(cfg)),
		MaxUniStreams:   int64(cfg.MaxSubscriptionsPerConn) + uniStreamMargin,
		KeepAlive:       cmp.Or(cfg.KeepAlive, probedIdleTimeout/2),
		IdleTimeout:     cmp.Or(cfg.IdleTimeout, probedIdleTimeout),
		Heartbeat:       min(cmp.Or(cfg.KeepAlive, wire.MinProbeInterval), cfg.SilenceTimeout/3),
	}
}

// connectionWindow returns a receive window large enough that stalled subscribers cannot block the others. Unread bytes
// count against the connection, so the window must cover all streams at their largest. A further quarter must stay free, because
// quic-go grants new credit only after a quarter of the window has been read.
func connectionWindow(cfg *Config) uint64 {
	streams := uint64(cfg.MaxSubscriptionsPerConn+1) * cfg.MaxStreamWindow
	return (streams*4 + 2) / 3
}

// QUICConfig returns the QUIC settings. quic-go doubles a stream's window if it is read within four round trips.
func QUICConfig(cfg *Config) *quic.Config {
	connWindow := connectionWindow(cfg)
	return &quic.Config{
		InitialPacketSize:              udp.InitialPacketSize,
		Versions:                       []quic.Version{quic.Version1},
		HandshakeIdleTimeout:           cfg.DialTimeout,
		MaxIdleTimeout:                 cmp.Or(cfg.IdleTimeout, probedIdleTimeout),
		KeepAlivePeriod:                cfg.KeepAlive,
		InitialStreamReceiveWindow:     cfg.StreamWindow,
		MaxStreamReceiveWindow:         cfg.MaxStreamWindow,
		InitialConnectionReceiveWindow: connWindow,
		MaxConnectionReceiveWindow:     connWindow,
		MaxIncomingStreams:             -1,
		MaxIncomingUniStreams:          int64(cfg.MaxSubscriptionsPerConn) + uniStreamMargin,
	}
}
