//go:build linux || darwin

package rawio

import (
	"net"
	"testing"

	"felix.dev/felix/internal/testkit"
)

func TestPeerClosed(t *testing.T) {
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	testkit.Must(t, err)
	defer l.Close()
	peer, err := new(net.Dialer).DialContext(t.Context(), "tcp", l.Addr().String())
	testkit.Must(t, err)
	defer peer.Close()
	conn, err := l.Accept()
	testkit.Must(t, err)
	defer conn.Close()
	var r Reader
	r.Init(conn)
	if r.PeerClosed() {
		t.Fatal("an open peer is reported as closed")
	}
	testkit.Must(t, peer.Close())
	testkit.Eventually(t, "a closed peer", r.PeerClosed)
}
