package testkit

import (
	"testing"

	"felix.dev/felix/internal/freeport"
)

// FreeAddr returns a loopback address, free for UDP and TCP, that no other test receives while this process lives.
func FreeAddr(t testing.TB) string {
	t.Helper()
	addr, err := freeport.Reserve()
	if err != nil {
		t.Fatal(err)
	}
	return addr.String()
}
