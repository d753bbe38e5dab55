package dialer

import (
	"log/slog"
	"net"
	"os"
	"syscall"
	"testing"

	"github.com/quic-go/quic-go"
)

func listenForTest(t *testing.T) *udpSocket {
	t.Helper()
	conn, gso, err := New(&Config{Log: slog.New(slog.DiscardHandler)}).listenUDP(t.Context())
	if err != nil {
		t.Fatalf("listenUDP: got %v, want a socket", err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	socket, ok := conn.(*udpSocket)
	if !ok || gso != &socket.gso {
		t.Fatalf("listenUDP: got a %T and the flag %p, want a udpSocket and its flag", conn, gso)
	}
	return socket
}

// quic-go sends trains only through a socket with this interface.
var _ quic.OOBCapablePacketConn = (*udpSocket)(nil)

func TestSocketReportsOffloadUntilATrainIsRejected(t *testing.T) {
	socket := listenForTest(t)
	for _, step := range []struct {
		errno syscall.Errno
		want  bool
	}{{syscall.EMSGSIZE, true}, {syscall.EIO, false}, {syscall.EMSGSIZE, false}} {
		socket.observe(&net.OpError{Op: "write", Net: "udp", Err: os.NewSyscallError("sendmsg", step.errno)})
		if got := socket.gso.Load(); got != step.want {
			t.Errorf("GSO after a write that failed with %v: got %v, want %v", step.errno, got, step.want)
		}
	}
}

func TestSocketReportsDisabledOffload(t *testing.T) {
	t.Setenv("QUIC_GO_DISABLE_GSO", "true")
	if listenForTest(t).gso.Load() {
		t.Error("GSO with QUIC_GO_DISABLE_GSO set: got true, want false")
	}
}
