package server

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"os"
	"sync"
	"time"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/broker/internal/httpapi"
	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/internal/transport"
	"felix.dev/felix/internal/transport/tcpmux"
)

// ALPN is the TLS application protocol name of the native protocol.
const ALPN = "felix/1"

// tlsConfig selects ALPN for clients that offer protocols, and also accepts those that offer none, as the published
// clients do by default. That needs two configurations, because a server that lists protocols must reject a client that
// lists none (RFC 9001, 8.1).
func tlsConfig(cfg *Config) *tls.Config {
	withALPN := &tls.Config{
		MinVersion:     tls.VersionTLS13,
		GetCertificate: cfg.Certificate,
		NextProtos:     []string{ALPN},
		ClientAuth:     cfg.ClientAuth.tls(),
		// A resumed session would not be checked against the current CAs.
		SessionTicketsDisabled: cfg.ClientAuth != ClientAuthNone,
	}
	withoutALPN := withALPN.Clone()
	withoutALPN.NextProtos = nil
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		NextProtos: []string{ALPN},
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			c := withALPN
			if len(hello.SupportedProtos) == 0 && !cfg.RequireALPN {
				c = withoutALPN
			}
			if cfg.ClientAuth == ClientAuthNone {
				return c, nil
			}
			c = c.Clone()
			c.ClientCAs = cfg.ClientCAs()
			return c, nil
		},
	}
}

// handshakeTimeout returns the time limit of a handshake. It grows with AuthTimeout so that it can be raised:
// concurrent handshakes share the CPU, so in a large burst all of them could time out together and start again.
func handshakeTimeout(cfg *Config) time.Duration { return max(5*time.Second, cfg.AuthTimeout/2) }

// socket is the client port: the UDP socket with its QUIC endpoint, and the TCP listener. It also owns the HTTP
// listener.
type socket struct {
	conn      net.PacketConn
	transport *quic.Transport
	tcp       *tcpmux.Listener  // nil if only QUIC is served
	http      *httpapi.Listener // nil without Config.HTTP
	listeners []transport.Listener
	network   Network
}

// disableBufferWarning stops quic-go from printing its own warning about small socket buffers, which the broker already
// logs. quic-go offers only an environment variable for this.
var disableBufferWarning = sync.OnceFunc(func() {
	const name = "QUIC_GO_DISABLE_RECEIVE_BUFFER_WARNING"
	if _, set := os.LookupEnv(name); !set {
		_ = os.Setenv(name, "true") // fails only for a malformed name
	}
})

func listen(ctx context.Context, cfg *Config, limiter *connLimiter, w *windows, m *metrics.Metrics) (*socket, error) {
	conn, report, tcp, err := bind(ctx, cfg)
	if err != nil {
		return nil, fmt.Errorf("server: %w", err)
	}
	cfg.Log.Info("UDP socket open", slog.String("addr", conn.LocalAddr().String()), slog.Bool("tcp", tcp != nil),
		slog.Bool("gso", report.GSO), slog.Bool("gro", report.GRO),
		slog.Int("readBufferBytes", report.ReadBuffer), slog.Int("writeBufferBytes", report.WriteBuffer),
		slog.Int("wantedBufferBytes", report.Wanted))
	if !report.GSO {
		cfg.Log.Warn("UDP segmentation offload (GSO) is unavailable or disabled; sending uses about twice the CPU")
	}
	m.Network.ReceiveBuffer.Set(float64(report.ReadBuffer))
	m.Network.ReceiveBufferWanted.Set(float64(report.Wanted))
	m.Network.SendBuffer.Set(float64(report.WriteBuffer))
	m.Network.SendBufferWanted.Set(float64(report.Wanted))
	m.Network.SegmentOffload.Set(boolGauge(report.GSO))
	m.Network.ReceiveOffload.Set(boolGauge(report.GRO))

	disableBufferWarning()
	s := &socket{conn: conn, network: Network{
		GSO: report.GSO, GRO: report.GRO, TCP: tcp != nil,
		ReadBuffer: report.ReadBuffer, WriteBuffer: report.WriteBuffer, WantedBuffer: report.Wanted,
	}}
	if tcp != nil {
		s.tcp = tcpmux.NewListener(tcp, tlsConfig(cfg), tcpConfig(cfg, w), limiter.admit)
		s.listeners = append(s.listeners, s.tcp)
	}
	s.transport = &quic.Transport{
		Conn:                conn,
		StatelessResetKey:   cfg.StatelessResetKey,
		ConnContext:         limiter.connContext,
		VerifySourceAddress: limiter.verifyAddress,
	}
	listener, err := s.transport.Listen(tlsConfig(cfg), quicConfig(cfg, w))
	if err != nil {
		s.close()
		return nil, fmt.Errorf("server: listen on %s: %w", cfg.Addr, err)
	}
	s.listeners = append(s.listeners, transport.QUICListener{Listener: listener})
	return s, nil
}

func (s *socket) stopAccepting() {
	if s.http != nil {
		s.http.StopAccepting()
	}
	for _, l := range s.listeners {
		_ = l.Close() // fails only if the listener is already closed
	}
}

// close releases the sockets. The caller has closed the accepted connections.
func (s *socket) close() {
	if s.tcp != nil {
		_ = s.tcp.Close() // fails only if the listener is already closed
		s.tcp.Wait()
	}
	_ = s.transport.Close() // reports only errors of the socket, which is closed next
	_ = s.conn.Close()      // no writes are pending, so a close error cannot mean lost data
}

func boolGauge(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
