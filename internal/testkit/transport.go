package testkit

import (
	"cmp"
	"os"
)

// Transport returns the transport for a suite's clients: the value of FELIX_TEST_TRANSPORT, or "quic".
func Transport() string { return cmp.Or(os.Getenv("FELIX_TEST_TRANSPORT"), "quic") }
