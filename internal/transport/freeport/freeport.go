package freeport

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync/atomic"

	"felix.dev/felix/internal/transport/sockerr"
)

// Ports come from [firstPort, firstPort+portCount). A UDP socket bound to port+portCount locks a port across
// processes, and the kernel releases that lock when the process exits.
const (
	firstPort = 10_000
	portCount = 11_000
)

// blockedByBrowsers is on the Fetch standard's list of bad ports, so a console could not be opened there.
const blockedByBrowsers = 10_080

// locks keeps the lock sockets reachable, so that the garbage collector does not close them.
var locks [portCount]atomic.Pointer[net.UDPConn]

// Reserve returns a loopback address that is free for both UDP and TCP. It uses one file descriptor until the process exits.
func Reserve() (netip.AddrPort, error) {
	// Start at a random port, to make it unlikely to reuse one that an exited process left in a configuration file.
	return reserveFrom(rand.IntN(portCount)) //nolint:gosec // not a secret
}

func reserveFrom(start int) (netip.AddrPort, error) {
	var err error
	for n := range portCount {
		i := (start + n) % portCount
		if firstPort+i == blockedByBrowsers {
			continue
		}
		if err = reserve(i); err == nil {
			return loopback(firstPort + i), nil
		}
		if !sockerr.AddrInUse(err) {
			break
		}
	}
	return netip.AddrPort{}, fmt.Errorf("reserve a loopback port: %w", err)
}

func reserve(i int) error {
	lock, err := net.ListenUDP("udp4", net.UDPAddrFromAddrPort(loopback(firstPort+portCount+i)))
	if err != nil {
		return err
	}
	if err := probe(loopback(firstPort + i)); err != nil {
		return errors.Join(err, lock.Close())
	}
	locks[i].Store(lock)
	return nil
}

// probe returns an error if another program uses addr.
func probe(addr netip.AddrPort) error {
	udp, err := net.ListenUDP("udp4", net.UDPAddrFromAddrPort(addr))
	if err != nil {
		return err
	}
	tcp, err := net.ListenTCP("tcp4", net.TCPAddrFromAddrPort(addr))
	if err != nil {
		return errors.Join(err, udp.Close())
	}
	return errors.Join(tcp.Close(), udp.Close())
}

func loopback(port int) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), uint16(port))
}
