package ports

import (
	"testing"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/transport/freeport"
)

// Free returns a loopback address that is free for UDP and TCP.
func Free(t testing.TB) string {
	t.Helper()
	return testkit.FreeAddr(t)
}

// Hold is like Free, for callers without a test. The address stays reserved until the process exits, so the returned
// release function does nothing.
func Hold() (addr string, release func() error, err error) {
	reserved, err := freeport.Reserve()
	if err != nil {
		return "", nil, err
	}
	return reserved.String(), func() error { return nil }, nil
}
