package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/broker/udp"
)

const alpn = "felix/1"

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "framelog:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	listen := flag.String("listen", "127.0.0.1:0", "address for the client")
	to := flag.String("to", "127.0.0.1:5000", "the broker's address")
	certFile := flag.String("cert", "", "certificate to show to the client, trusted of the broker as well (PEM)")
	keyFile := flag.String("key", "", "its key (PEM)")
	show := flag.Int("bytes", 96, "how many bytes of a binary frame to print")
	flag.Parse()

	pair, err := tls.LoadX509KeyPair(*certFile, *keyFile)
	if err != nil {
		return err
	}
	pem, err := os.ReadFile(*certFile)
	if err != nil {
		return err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)

	socket, _, err := udp.Listen(ctx, *listen, udp.Options{LargeHandshakes: true})
	if err != nil {
		return err
	}
	defer func() { _ = socket.Close() }() // the process is exiting
	listener, err := quic.Listen(socket, serverTLS(pair), quicConfig())
	if err != nil {
		return err
	}
	defer func() { _ = listener.Close() }() // the process is exiting
	p := &printer{out: os.Stdout, start: time.Now(), maxPayloadBytes: *show}
	p.printf("listening on %s for %s", listener.Addr(), *to)

	var all sync.WaitGroup
	defer all.Wait()
	for id := 1; ; id++ {
		down, err := listener.Accept(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return err
		}
		all.Go(func() {
			c := &connection{id: id, downstream: down, printer: p}
			if err := c.serve(ctx, *to, roots); err != nil {
				slog.Error("connection", slog.Int("id", id), slog.Any("error", err))
			}
		})
	}
}

// serverTLS accepts clients that offer Felix's ALPN protocol or none, as the broker does.
func serverTLS(pair tls.Certificate) *tls.Config {
	named := &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{pair}, NextProtos: []string{alpn}}
	unnamed := named.Clone()
	unnamed.NextProtos = nil
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		NextProtos: []string{alpn},
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			if len(hello.SupportedProtos) == 0 {
				return unnamed, nil
			}
			return named, nil
		},
	}
}

func quicConfig() *quic.Config {
	return &quic.Config{
		MaxIdleTimeout: 30 * time.Second, KeepAlivePeriod: 10 * time.Second,
		MaxIncomingStreams: 4096, MaxIncomingUniStreams: 4096,
		MaxStreamReceiveWindow: 16 << 20, MaxConnectionReceiveWindow: 48 << 20,
	}
}

// connection pairs a client's connection with the proxy's connection to the broker.
type connection struct {
	id         int
	downstream *quic.Conn // connection to the client
	upstream   *quic.Conn // connection to the broker
	printer    *printer

	copies  sync.WaitGroup
	streams struct {
		sync.Mutex
		bidi, uni, events int
	}
}

func (c *connection) serve(ctx context.Context, to string, roots *x509.CertPool) error {
	state := c.downstream.ConnectionState().TLS
	c.printer.printf("c%d client %s, ALPN %q, server name %q", c.id, c.downstream.RemoteAddr(), state.NegotiatedProtocol, state.ServerName)
	cfg := &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: roots, ServerName: state.ServerName}
	if state.NegotiatedProtocol != "" {
		cfg.NextProtos = []string{state.NegotiatedProtocol}
	}
	var err error
	if c.upstream, err = quic.DialAddr(ctx, to, cfg, quicConfig()); err != nil {
		return errors.Join(err, c.downstream.CloseWithError(0, "framelog: no broker"))
	}
	var accepting sync.WaitGroup
	accepting.Go(func() { c.acceptBidi(ctx) })
	accepting.Go(func() { c.acceptUni(ctx, c.downstream, c.upstream, toBroker) })
	accepting.Go(func() { c.acceptUni(ctx, c.upstream, c.downstream, toClient) })

	select {
	case <-c.downstream.Context().Done():
		c.propagateClose("client", c.downstream, c.upstream)
	case <-c.upstream.Context().Done():
		c.propagateClose("broker", c.upstream, c.downstream)
	case <-ctx.Done():
		_ = c.downstream.CloseWithError(0, "framelog stops") // the proxy is exiting
		_ = c.upstream.CloseWithError(0, "framelog stops")
	}
	accepting.Wait()
	c.copies.Wait()
	s := &c.streams
	c.printer.printf("c%d over: the client opened %d bidirectional and %d unidirectional streams, the broker %d event streams", c.id, s.bidi, s.uni, s.events)
	return nil
}

func (c *connection) propagateClose(side string, closed, other *quic.Conn) {
	cause := context.Cause(closed.Context())
	c.printer.printf("c%d closed by the %s: %v", c.id, side, cause)
	if app, ok := errors.AsType[*quic.ApplicationError](cause); ok {
		_ = other.CloseWithError(app.ErrorCode, app.ErrorMessage) // the other connection may already be closed
		return
	}
	_ = other.CloseWithError(0, "framelog: the other side is gone")
}
