package tcpmux

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"go.uber.org/goleak"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/transport"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const testWindow = 64 << 10

func testConfig() *Config {
	return &Config{
		StreamWindow: testWindow, ConnWindow: 16 * testWindow, MaxStreams: 32, MaxUniStreams: 32,
		KeepAlive: time.Minute, IdleTimeout: 3 * time.Minute, Heartbeat: time.Minute,
	}
}

func closeAtEnd(t *testing.T, c *Conn) *Conn {
	t.Cleanup(func() {
		testkit.Must(t, c.CloseWithError(0, ""))
		<-c.Done()
	})
	return c
}

// plain starts a connection without TLS whose peer has the same settings.
func plain(t *testing.T, raw net.Conn, side uint32, cfg *Config) *Conn {
	c := newConn(context.Background(), raw, side, cfg)
	c.secure, c.rtt = c.socket, time.Millisecond
	c.start(cfg.settings(), func() {})
	return closeAtEnd(t, c)
}

// pipePair connects in memory, for synctest. Every write takes the backlog path.
func pipePair(t *testing.T, cfg *Config) (client, server *Conn) {
	a, b := net.Pipe()
	return plain(t, a, clientSide, cfg), plain(t, b, serverSide, cfg)
}

// rawPeer returns a server and the client's end of its socket.
func rawPeer(t *testing.T, cfg *Config) (*Conn, net.Conn) {
	a, b := net.Pipe()
	return plain(t, a, serverSide, cfg), b
}

func listen(t *testing.T, cfg *Config) (*Listener, *tls.Config) {
	ca := testkit.NewCA(t, "test")
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	testkit.Must(t, err)
	l := NewListener(inner, &tls.Config{Certificates: []tls.Certificate{ca.Server("localhost")}}, cfg, nil)
	t.Cleanup(func() {
		testkit.Must(t, l.Close())
		l.Wait()
	})
	return l, &tls.Config{RootCAs: ca.Pool(), ServerName: "localhost"}
}

func tcpPair(t *testing.T, cfg *Config) (client, server *Conn) {
	l, conf := listen(t, cfg)
	client, err := Dial(t.Context(), nil, l.Addr().String(), conf, cfg)
	testkit.Must(t, err)
	return closeAtEnd(t, client), closeAtEnd(t, <-l.ready)
}

func streamPair(t *testing.T, from, to *Conn) (opened, accepted transport.Stream) {
	t.Helper()
	opened, err := from.OpenStream(t.Context())
	testkit.Must(t, err)
	from.flush()
	accepted, err = to.AcceptStream(t.Context())
	testkit.Must(t, err)
	return opened, accepted
}

// fill writes until the stream has been blocked for a second of fake time, and returns the bytes accepted.
func fill(t *testing.T, s transport.SendStream) int {
	t.Helper()
	testkit.Must(t, s.SetWriteDeadline(time.Now().Add(time.Second)))
	n, err := s.Write(make([]byte, 32*testWindow))
	wantError(t, err, os.ErrDeadlineExceeded)
	return n
}

// transfer sends n bytes and reads them at the other end.
func transfer(t *testing.T, w io.Writer, r io.Reader, n int64) {
	t.Helper()
	written := make(chan error, 1)
	go func() {
		_, err := w.Write(make([]byte, n))
		written <- err
	}()
	_, err := io.CopyN(io.Discard, r, n)
	testkit.Must(t, errors.Join(err, <-written))
}

func wantError(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("got error %v, want %v", got, want)
	}
}

func closeReason(c *Conn) error {
	<-c.Done()
	return context.Cause(c.Context())
}
