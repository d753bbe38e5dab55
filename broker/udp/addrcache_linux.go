package udp

import (
	"net"
	"net/netip"
)

// maxCachedAddrs limits an addrCache to about 8 MiB. A full cache is emptied.
const maxCachedAddrs = 1 << 16

// addrCache reuses the addresses of recent senders. With many connections, allocating an address per datagram would
// cause most of the broker's garbage.
type addrCache map[netip.AddrPort]*net.UDPAddr

// get returns the sender's address as a *net.UDPAddr. The result is shared and must not be modified.
func (c *addrCache) get(from netip.AddrPort) *net.UDPAddr {
	addr := (*c)[from]
	if addr == nil {
		if *c == nil || len(*c) >= maxCachedAddrs {
			*c = addrCache{}
		}
		addr = net.UDPAddrFromAddrPort(from)
		(*c)[from] = addr
	}
	return addr
}
