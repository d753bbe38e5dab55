package dialer

import (
	"context"
	"net"
	"runtime"
	"testing"
	"time"

	"felix.dev/felix/internal/testkit"
)

// A broker that is starting may yet open the port.
func TestDialNextKeepsTheHandshake(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Go disables ICMP errors on UDP sockets")
	}
	socket, err := (&net.ListenConfig{}).ListenPacket(t.Context(), "udp", "127.0.0.1:0")
	testkit.Must(t, err)
	testkit.Must(t, socket.Close())
	yielded := make(chan struct{})
	attempt := context.WithValue(t.Context(), yieldKey{}, func() { close(yielded) })
	handshake, stop := watchPort(attempt, nil, socket.LocalAddr().String(), DialNext)
	defer stop()
	select {
	case <-yielded:
	case <-handshake.Done():
	case <-time.After(30 * time.Second):
		t.Fatal("watch a closed port: got no yield, want one")
	}
	if err := context.Cause(handshake); err != nil {
		t.Errorf("watch a closed port: got a handshake ended by %v, want it to continue", err)
	}
}
