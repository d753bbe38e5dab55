package tcpmux

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"reflect"
	"regexp"
	"runtime"
	"testing"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/transport"
)

// awaitReadLoops waits until exactly n goroutines run a read loop, and all of them are blocked.
func awaitReadLoops(t *testing.T, n int) {
	t.Helper()
	readLoop := regexp.MustCompile(`\(\*Conn\)\.(readLoop|start)|\(\*poller\)\.resume`) // also matches "created by"
	stacks := make([]byte, 1<<20)
	testkit.Eventually(t, "the read loops are blocked or parked", func() bool {
		left := n
		for stack := range bytes.SplitSeq(stacks[:runtime.Stack(stacks, true)], []byte("\n\n")) {
			if readLoop.Match(stack) {
				if left--; !bytes.Contains(stack, []byte("[IO wait")) {
					return false
				}
			}
		}
		return left == 0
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
		awaitReadLoops(t, 1) // only the client's
	}
	server.socket.expireAfter(0)
	if err := closeReason(server); !errors.Is(err, net.ErrClosed) {
		t.Errorf("an expired deadline ended the quiet connection with %v", err)
	}
	if !privateTLSAccess { // an untested Go release keeps its buffers, and may name them differently
		return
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
	server, ok := accepted.(*Conn)
	if !ok {
		t.Fatalf("accepted a %T", accepted)
	}
	closeAtEnd(t, server)

	for _, held.hold = range []bool{false, true} {
		_, err = client.Write(header{framePing, 0, 0}.append(nil))
		testkit.Must(t, err)
	}
	for _, part := range [][]byte{held.held[:2], held.held[2:9], held.held[9:]} {
		awaitReadLoops(t, 0)
		reads := server.socket.reads.Load()
		_, err = raw.Write(part)
		testkit.Must(t, err)
		testkit.Eventually(t, "the part has been read", func() bool { return server.socket.reads.Load() > reads })
	}
	var buf [headerLen]byte
	for range 2 {
		_, err = io.ReadFull(client, buf[:])
		testkit.Must(t, err)
		if h := parseHeader(&buf); h.typ != framePong {
			t.Errorf("got frame type %d, want PONG", h.typ)
		}
	}
}

func TestConnectionThatReturnsCreditIsNotParked(t *testing.T) {
	client, server := tcpPair(t, testConfig())
	out, err := server.OpenUniStream(t.Context())
	testkit.Must(t, err)
	server.flush()
	in, err := client.AcceptUniStream(t.Context())
	testkit.Must(t, err)
	client.sendLiveness(framePing)
	awaitReadLoops(t, 1)
	transfer(t, out, in, 2*testWindow)
	awaitReadLoops(t, 2)
}

func TestHandleStreamsReportsEarlierClose(t *testing.T) {
	client, server := tcpPair(t, testConfig())
	client.sendLiveness(framePing)
	awaitReadLoops(t, 1)
	testkit.Must(t, client.CloseWithError(7, ""))
	if e, ok := errors.AsType[*quic.ApplicationError](closeReason(server)); !ok || e.ErrorCode != 7 {
		t.Errorf("the quiet connection ended with %v", context.Cause(server.Context()))
	}
	done := make(chan struct{})
	server.HandleStreams(func(transport.ReceiveStream, transport.SendStream) {}, func() { close(done) })
	<-done
}
