package simnet

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/transport/network"
)

// connected runs a test with a TCP connection from host a to host b.
func connected(t *testing.T, test func(t *testing.T, n *Network, a, b net.Conn)) {
	testkit.Simulate(t, func(t *testing.T) {
		n := New(1)
		l, err := n.Host("b").Listen(":0")
		testkit.Must(t, err)
		a, err := n.Host("a").DialContext(t.Context(), "tcp", l.Addr().String())
		testkit.Must(t, err)
		b, err := l.Accept()
		testkit.Must(t, err)
		test(t, n, a, b)
	})
}

func expectRead(t *testing.T, c net.Conn, want string, wantErr error) {
	t.Helper()
	testkit.Must(t, c.SetReadDeadline(time.Now().Add(time.Minute)))
	buf := make([]byte, 16)
	if n, err := c.Read(buf); string(buf[:n]) != want || !errors.Is(err, wantErr) {
		t.Fatalf("read %q, %v; want %q, %v", buf[:n], err, want, wantErr)
	}
}

func write(t *testing.T, c net.Conn, text string) {
	t.Helper()
	_, err := io.WriteString(c, text)
	testkit.Must(t, err)
}

func TestCutLinkDelaysDataAndClose(t *testing.T) {
	connected(t, func(t *testing.T, n *Network, a, b net.Conn) {
		n.CutOneWay("a", "b")
		write(t, a, "there")
		write(t, b, "back")
		expectRead(t, a, "back", nil)
		testkit.Must(t, a.Close())
		expectRead(t, b, "", os.ErrDeadlineExceeded)
		n.HealAll()
		expectRead(t, b, "there", nil)
		expectRead(t, b, "", io.EOF)
	})
}

func TestWriterBlocksAtTheWindow(t *testing.T) {
	connected(t, func(t *testing.T, _ *Network, a, _ net.Conn) {
		testkit.Must(t, a.SetWriteDeadline(time.Now().Add(time.Second)))
		if n, err := a.Write(make([]byte, 2*windowBytes)); n != windowBytes || !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("wrote %d bytes: %v", n, err)
		}
	})
}

func TestKillDeliversSentData(t *testing.T) {
	connected(t, func(t *testing.T, n *Network, a, b net.Conn) {
		write(t, b, "last")
		n.Host("b").Kill()
		expectRead(t, a, "last", nil)
		expectRead(t, a, "", io.EOF)
		if _, err := n.Host("a").DialContext(t.Context(), "tcp", a.RemoteAddr().String()); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("dial: %v", err)
		}
	})
}

func TestPowerOffIsSilentUntilTheNextStart(t *testing.T) {
	connected(t, func(t *testing.T, n *Network, a, b net.Conn) {
		write(t, b, "lost")
		n.Host("b").PowerOff()
		expectRead(t, a, "", os.ErrDeadlineExceeded)
		n.Host("b")
		expectRead(t, a, "", io.EOF)
	})
}

func TestUserTimeoutEndsAStrandedConnection(t *testing.T) {
	connected(t, func(t *testing.T, n *Network, a, _ net.Conn) {
		timeout, _ := a.(network.UserTimeout)
		timeout.SetUserTimeout(10 * time.Second)
		n.Strand("a", "b")
		began := time.Now()
		expectRead(t, a, "", syscall.ETIMEDOUT)
		if took := time.Since(began); took != 10*time.Second {
			t.Errorf("the connection ended after %v", took)
		}
	})
}

func TestDatagramsAreLostOrRefused(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		n := New(1)
		server, err := n.Host("b").ListenPacket(":0")
		testkit.Must(t, err)
		client, err := n.Host("a").DialContext(t.Context(), "udp", server.LocalAddr().String())
		testkit.Must(t, err)
		n.Isolate("b")
		write(t, client, "lost")
		n.Rejoin("b")
		write(t, client, "found")
		receiver, _ := server.(net.Conn)
		expectRead(t, receiver, "found", nil)
		testkit.Must(t, server.Close())
		write(t, client, "refused")
		expectRead(t, client, "", syscall.ECONNREFUSED)
	})
}
