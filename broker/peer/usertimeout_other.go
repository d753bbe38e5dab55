//go:build !linux

package peer

import (
	"syscall"
	"time"
)

// userTimeout returns nil, because only Linux has TCP_USER_TIMEOUT. The system's retransmission timeout applies.
func userTimeout(time.Duration) func(network, address string, c syscall.RawConn) error { return nil }
