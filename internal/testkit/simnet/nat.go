package simnet

import "net"

// DropFlows permanently stops the existing UDP sockets and TCP connections of a host from exchanging traffic with
// another host, like a NAT with broken entries. New sockets work.
func (n *Network) DropFlows(inside, outside string) {
	n.Strand(inside, outside)
	n.applyChange(func() {
		for _, s := range n.sockets {
			if s.host.name == inside {
				s.cutFrom = append(s.cutFrom, outside)
			}
		}
	})
}

// ChangeAddress moves a host to another network. Peers see its UDP sockets at new ports, traffic to the old ports is
// lost, and its TCP connections stall permanently.
func (n *Network) ChangeAddress(name string) {
	n.applyChange(func() {
		for c := range n.conns {
			c.stranded = c.stranded || c.host.name == name || c.peer.host.name == name
		}
		var moved []*packetConn
		for port, s := range n.sockets {
			if s.host.name == name {
				delete(n.sockets, port)
				moved = append(moved, s)
			}
		}
		for _, s := range moved {
			s.public = &net.UDPAddr{IP: loopback, Port: n.allocatePort(name)}
			n.sockets[s.public.Port] = s
		}
	})
}

// Sockets returns the number of open UDP sockets of a host.
func (n *Network) Sockets(name string) (open int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, s := range n.sockets {
		if s.host.name == name {
			open++
		}
	}
	return open
}
