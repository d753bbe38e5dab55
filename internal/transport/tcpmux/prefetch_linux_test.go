package tcpmux

import (
	"testing"

	"felix.dev/felix/internal/prefetch"
)

// The write path names private fields of the standard library. This test fails when a Go release changes them.
func TestPrefetchReachesCipherAndDescriptor(t *testing.T) {
	_, server := tcpPair(t, testConfig())
	var plain, secure prefetch.List
	addWritePath(&plain, server.socket, server.socket)
	addWritePath(&secure, server.secure, server.socket)
	if got := plain.Len(); got != 5 {
		t.Errorf("got %d objects, want the socket, its closure, the raw connection, the descriptor and its poll state", got)
	}
	want := 0
	if privateTLSAccess {
		want = 3 // the connection, the nonce wrapper and the cipher
	}
	if got := secure.Len() - plain.Len(); got != want {
		t.Errorf("TLS adds %d objects, want %d", got, want)
	}
}
