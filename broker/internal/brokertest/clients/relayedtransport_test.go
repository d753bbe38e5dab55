package clients

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
	"felix.dev/felix/internal/transport/network"
)

// tcpTap is a host that counts the bytes that its outgoing TCP connections receive.
type tcpTap struct {
	network.Host
	drop     bool // attempts to connect receive no response, as at a Service without a TCP port
	received atomic.Int64
}

func (h *tcpTap) DialContext(ctx context.Context, protocol, addr string) (net.Conn, error) {
	if protocol == "tcp" && h.drop {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	conn, err := h.Host.DialContext(ctx, protocol, addr)
	if err != nil || protocol != "tcp" {
		return conn, err
	}
	return tappedConn{conn, &h.received}, nil
}

type tappedConn struct {
	net.Conn
	received *atomic.Int64
}

func (c tappedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.received.Add(int64(n))
	return n, err
}

// A relay uses TCP for its upstream by default, and QUIC without much delay wherever TCP does not reach a broker.
func TestRelayPrefersTCP(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		transport        client.Transport
		disableTCP, drop bool
		otherProgram     string // the protocol of another program on the upstream's TCP port
		wantTCP          bool
	}{
		"default":              {wantTCP: true},
		"explicit quic":        {transport: client.TransportQUIC},
		"explicit auto":        {transport: client.TransportAuto},
		"upstream without TCP": {disableTCP: true},
		"TCP is dropped":       {drop: true},
		"HTTP server":          {disableTCP: true, otherProgram: "http"},
		"HTTPS server":         {disableTCP: true, otherProgram: "https"},
		"silent server":        {disableTCP: true, otherProgram: "silent"},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				c, ctx := brokertest.NewCluster(t), brokertest.Bounded(t)
				core := c.AddStandalone("core", func(cfg *broker.Config) { cfg.DisableTCP = tc.disableTCP }).Start()
				brokertest.CreateStream(t, core, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Memory"})
				if tc.otherProgram != "" {
					occupyTCPPort(t, c, core, tc.otherProgram)
				}
				node := c.AddRelay("relay", []*simcluster.Node{core})
				tap := &tcpTap{Host: c.Net.Host(node.Name), drop: tc.drop}
				node.Config.Network, node.Config.Log, node.Config.Relay.Upstream.Transport = tap, c.Log, tc.transport
				relay, err := broker.Start(ctx, node.Config)
				testkit.Must(t, err)
				defer func() { testkit.Must(t, relay.Shutdown(ctx)) }()

				through := node.Client()
				began := time.Now()
				sub, err := through.Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{})
				testkit.Must(t, err)
				testkit.TimeLimit(t, "the first subscription", time.Since(began), 400*time.Millisecond)
				const size = 16 << 10 // more than a handshake
				payload := make([]byte, size)
				_, _ = rand.Read(payload) // prevents compression; never fails
				_, err = through.Publish(ctx, brokertest.StreamOf("s"), client.Message{Payload: payload})
				testkit.Must(t, err)
				_, err = sub.Next(ctx)
				testkit.Must(t, err)
				if n := tap.received.Load(); n > size != tc.wantTCP {
					t.Errorf("the relay received %d bytes over TCP; want the record to use TCP: %t", n, tc.wantTCP)
				}
			})
		})
	}
}

// occupyTCPPort runs a program that is not a broker on the TCP port of a broker that serves only QUIC.
func occupyTCPPort(t *testing.T, c *simcluster.Cluster, at *simcluster.Node, protocol string) {
	t.Helper()
	l, err := c.Net.Host(at.Name).Listen(at.Config.Listen)
	testkit.Must(t, err)
	t.Cleanup(func() { l.Close() })
	switch protocol {
	case "silent":
		return
	case "https":
		l = tls.NewListener(l, &tls.Config{Certificates: []tls.Certificate{testkit.NewCA(t, "other").Server("localhost")}})
	}
	server := &http.Server{Handler: http.NotFoundHandler(), ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug)}
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() { server.Close() })
}
