package tcpmux

import (
	"crypto/tls"
	"net"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"felix.dev/felix/internal/testkit"
)

// requestAlgorithm requests the named congestion control algorithms in order, and returns the one in use.
func requestAlgorithm(t *testing.T, socket syscall.Conn, names ...string) (current string) {
	t.Helper()
	raw, err := socket.SyscallConn()
	testkit.Must(t, err)
	testkit.Must(t, raw.Control(func(fd uintptr) {
		for _, name := range names {
			_ = unix.SetsockoptString(int(fd), unix.IPPROTO_TCP, unix.TCP_CONGESTION, name) // the kernel may forbid it
		}
		current, err = unix.GetsockoptString(int(fd), unix.IPPROTO_TCP, unix.TCP_CONGESTION)
	}))
	testkit.Must(t, err)
	return current
}

func TestListenerReplacesOnlyCUBICWithBBR(t *testing.T) {
	for _, initial := range []string{"cubic", "reno"} {
		inner, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
		testkit.Must(t, err)
		want := requestAlgorithm(t, inner, initial)
		if want == "cubic" {
			want = requestAlgorithm(t, inner, "bbr")
			requestAlgorithm(t, inner, initial)
		}
		l := NewListener(inner, &tls.Config{}, &Config{}, nil)
		if got := requestAlgorithm(t, inner); got != want {
			t.Errorf("algorithm of a listener that had %s: got %s, want %s", initial, got, want)
		}
		testkit.Must(t, l.Close())
		l.Wait()
	}
}
