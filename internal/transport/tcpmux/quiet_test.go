//go:build linux || darwin

package tcpmux

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"reflect"
	"runtime"
	"testing"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/transport"
)

// awaitQuiet waits until n read loops are blocked on a new goroutine.
func awaitQuiet(t *testing.T, n int) {
	t.Helper()
	stacks := make([]byte, 1<<20)
	testkit.Eventually(t, "the connections are quiet", func() bool {
		return bytes.Count(stacks[:runtime.Stack(stacks, true)], []byte("rawio.(*Reader).Await(")) == n
	})
}

func TestQuietConnectionFreesTLSBuffersAndResumes(t *testing.T) {
	client, server := tcpPair(t, testConfig())
	for _, end := range []func(transport.Stream){
		func(s transport.Stream) { testkit.Must(t, s.Close()) },
		func(s transport.Stream) { s.CancelWrite(0) },
		func(s transport.Stream) { s.CancelRead(0) },
	} {
		opened, accepted := streamPair(t, client, server)
		transfer(t, opened, accepted, 2*testWindow)
		end(opened)
		end(accepted)
		awaitQuiet(t, 2)
	}
	server.socket.expireAfter(0)
	if err := closeReason(server); !errors.Is(err, net.ErrClosed) {
		t.Errorf("an expired deadline ended the quiet connection with %v", err)
	}
	conn := reflect.ValueOf(server.secure).Elem()
	for _, name := range []string{"rawInput", "hand"} {
		if size := conn.FieldByName(name).FieldByName("buf").Cap(); size > 2*bytes.MinRead {
			t.Errorf("the TLS buffer %s retains %d bytes", name, size)
		}
	}
}

// heldConn buffers writes while hold is set.
type heldConn struct {
	net.Conn
	hold bool
	held []byte
}

func (c *heldConn) Write(p []byte) (int, error) {
	if !c.hold {
		return c.Conn.Write(p)
	}
	c.held = append(c.held, p...)
	return len(p), nil
}

func TestQuietConnectionKeepsPartialRecord(t *testing.T) {
	cfg := testConfig()
	l, conf := listen(t, cfg)
	raw, err := net.Dial("tcp", l.Addr().String())
	testkit.Must(t, err)
	defer raw.Close()
	held := &heldConn{Conn: raw}
	conf.NextProtos = []string{ALPN}
	client := tls.Client(held, conf)
	_, err = exchangeSettings(t.Context(), client, cfg.settings())
	testkit.Must(t, err)
	accepted, err := l.Accept()
	testkit.Must(t, err)
	server := closeAtEnd(t, accepted.(*Conn))

	held.hold = true
	_, err = client.Write(header{framePing, 0, 0}.append(nil))
	testkit.Must(t, err)
	for _, part := range [][]byte{held.held[:2], held.held[2:9], held.held[9:]} {
		awaitQuiet(t, 1)
		reads := server.socket.reads.Load()
		_, err = raw.Write(part)
		testkit.Must(t, err)
		testkit.Eventually(t, "the part has been read", func() bool { return server.socket.reads.Load() > reads })
	}
	var buf [headerLen]byte
	_, err = io.ReadFull(client, buf[:])
	testkit.Must(t, err)
	if h := parseHeader(&buf); h.typ != framePong {
		t.Errorf("got frame type %d, want PONG", h.typ)
	}
}

func TestHandleStreamsReportsEarlierClose(t *testing.T) {
	client, server := tcpPair(t, testConfig())
	awaitQuiet(t, 2)
	testkit.Must(t, client.CloseWithError(7, ""))
	if e, ok := errors.AsType[*quic.ApplicationError](closeReason(server)); !ok || e.ErrorCode != 7 {
		t.Errorf("the quiet connection ended with %v", context.Cause(server.Context()))
	}
	done := make(chan struct{})
	server.HandleStreams(func(transport.ReceiveStream, transport.SendStream) {}, func() { close(done) })
	<-done
}
