package dialer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"syscall"
	"time"

	"felix.dev/felix/internal/base/sleep"
	"felix.dev/felix/internal/transport/network"
)

const (
	// PortCheckAfter is how long a broker may leave QUIC packets unacknowledged before its port is checked. The checks
	// repeat at doubling intervals, because hosts limit the rate of ICMP errors.
	PortCheckAfter = 100 * time.Millisecond
	// portCheckWait is how long a check waits for an ICMP error before it assumes that the port is open.
	portCheckWait = 100 * time.Millisecond
)

var errPortClosed = fmt.Errorf("no broker listens on the UDP port: %w", syscall.ECONNREFUSED)

// PortClosed reports whether a host rejects datagrams to addr, as it does once a broker's process has died. This gives
// QUIC the equivalent of a TCP reset. The check opens its own socket, because a connection's socket is unconnected
// and receives no ICMP errors. ICMP errors can be forged, so callers check only a broker that is already unresponsive.
// On Windows the result is always false, because Go disables ICMP errors on UDP sockets there.
func PortClosed(ctx context.Context, from network.Host, addr string) bool {
	ctx, cancel := context.WithTimeout(ctx, portCheckWait)
	defer cancel()
	socket, err := network.Dial(ctx, from, &net.Dialer{}, "udp", addr)
	if err != nil {
		return false
	}
	defer func() { _ = socket.Close() }() // the socket has no unsent data
	defer context.AfterFunc(ctx, func() { _ = socket.SetDeadline(time.Unix(1, 0)) })()
	probe := []byte{0} // too short for a QUIC packet, so a broker ignores it
	if _, err = socket.Write(probe); err == nil {
		_, err = socket.Read(probe)
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}

// OnClosedPort selects what a QUIC handshake does if the broker's port is closed.
type OnClosedPort int

const (
	// KeepDialing does not check the port. The handshake succeeds if the broker starts in time.
	KeepDialing OnClosedPort = iota
	// DialNext continues the handshake too, but lets the caller's Race start its next attempt.
	DialNext
	// FailDial ends the handshake.
	FailDial
)

// watchPort returns a context for a handshake, and takes the action once addr's port is found closed. stop waits for
// the checks to end.
func watchPort(parent context.Context, from network.Host, addr string, action OnClosedPort) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(parent)
	var checking sync.WaitGroup
	checking.Go(func() {
		for pause := PortCheckAfter; ; pause *= 2 {
			if sleep.For(ctx, pause) != nil {
				return
			}
			if PortClosed(ctx, from, addr) {
				break
			}
		}
		if action == FailDial {
			cancel(errPortClosed)
		} else {
			yield(ctx)
		}
	})
	return ctx, func() {
		cancel(nil)
		checking.Wait()
	}
}
