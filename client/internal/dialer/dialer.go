package dialer

import (
	"cmp"
	"context"
	"crypto/tls"
	"log/slog"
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
	winners   winners
	reported  atomic.Bool    // whether a UDP socket has had its limitations logged
	sockets   sync.WaitGroup // counts the connections whose sockets are open
}

// New returns a Dialer.
func New(cfg *Config) *Dialer {
	return &Dialer{transport: cfg.Transport, quic: QUICConfig(cfg), tcp: tcpConfig(cfg), peers: cfg.Peers, network: cfg.Network, log: cfg.Log}
}

// Dial connects to ip, a resolved form of addr.
func (d *Dialer) Dial(ctx context.Context, addr, ip string, conf *tls.Config, onClosed OnClosedPort) (transport.Conn, error) {
	// A stopped broker that served TCP must fail the dial. Otherwise, QUIC would reach the broker first when it returns.
	if d.winners.get(addr, time.Now()) == transportTCP {
		onClosed = FailDial
	}
	return d.choose(ctx, addr, func(ctx context.Context, name string) (transport.Conn, error) {
		conf := conf
		if name != d.preferred() {
			conf = conf.Clone()
			conf.ClientSessionCache = nil // the cache has one session per server name, so reserve it for the preferred transport
		}
		if name == transportTCP {
			return d.dialTCP(ctx, ip, conf)
		}
		if onClosed != KeepDialing {
			var stop func()
			ctx, stop = watchPort(ctx, d.network, ip, onClosed)
			defer stop()
		}
		return d.dialQUIC(ctx, ip, conf)
	})
}

func (d *Dialer) preferred() string {
	if d.transport == transportTCP || d.transport == transportPreferTCP {
		return transportTCP
	}
	return transportQUIC
}

// choose connects over the transports that Config.Transport allows.
func (d *Dialer) choose(ctx context.Context, addr string, dial dialFunc) (transport.Conn, error) {
	switch d.transport {
	case transportAuto: // remembers nothing, because the client may have moved to another network
		link, _, err := dialWithFallback(ctx, transportQUIC, "", dial)
		return link, err
	case transportPreferTCP:
		remembered := d.winners.get(addr, time.Now())
		link, won, err := dialWithFallback(ctx, transportTCP, remembered, dial)
		if err == nil {
			d.winners.record(addr, remembered, won, time.Now())
		}
		return link, err
	}
	return dial(ctx, d.transport)
}

// dialQUIC connects from a socket of its own. A new source port gets past a NAT that has stopped forwarding the old one.
func (d *Dialer) dialQUIC(ctx context.Context, addr string, conf *tls.Config) (transport.Conn, error) {
	to, err := udpAddr(addr)
	if err != nil {
		return nil, err
	}
	socket, gso, err := d.listenUDP(ctx)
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
	return transport.QUIC{Conn: c, GSO: gso}, nil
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
