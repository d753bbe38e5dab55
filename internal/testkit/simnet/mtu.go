package simnet

import (
	"errors"
	"net"
	"syscall"
)

// LimitDatagrams drops datagrams between a and b whose payload exceeds size. 0 means no limit.
func (n *Network) LimitDatagrams(a, b string, size int) {
	n.updateRules(func(r *rule) { r.maxDatagram = size }, link{a, b}, link{b, a})
}

// Oversized returns the number of datagrams that LimitDatagrams has dropped.
func (n *Network) Oversized() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.oversizedCount
}

// dropOversized reports whether a datagram is too large for a link, and if so counts the drop. The caller holds mu.
func (n *Network) dropOversized(l link, size int) bool {
	if limit := n.links[l].maxDatagram; limit == 0 || size <= limit {
		return false
	}
	n.oversizedCount++
	return true
}

// EnableMTUDiscovery lets quic-go grow its packets on sockets that are opened later. quic-go then logs a warning about
// buffer sizes, unless QUIC_GO_DISABLE_RECEIVE_BUFFER_WARNING is true.
func (n *Network) EnableMTUDiscovery() { n.applyChange(func() { n.probeMTU = true }) }

func (n *Network) withMTUDiscovery(c *packetConn) net.PacketConn {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.probeMTU {
		return optionsConn{c}
	}
	return c
}

// optionsConn accepts all socket options. quic-go discovers the path MTU only if it can set the don't-fragment option.
type optionsConn struct{ *packetConn }

func (optionsConn) SyscallConn() (syscall.RawConn, error) { return noDescriptor{}, nil }

type noDescriptor struct{}

func (noDescriptor) Control(func(uintptr)) error    { return nil }
func (noDescriptor) Read(func(uintptr) bool) error  { return errors.ErrUnsupported }
func (noDescriptor) Write(func(uintptr) bool) error { return errors.ErrUnsupported }
