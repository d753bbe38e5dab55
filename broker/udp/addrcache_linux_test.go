package udp

import (
	"net/netip"
	"testing"
)

func TestAddrCacheReusesAddressesWithinItsLimit(t *testing.T) {
	var c addrCache
	sender := func(i int) netip.AddrPort {
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, byte(i >> 16)}), uint16(i))
	}
	first := c.get(sender(0))
	if c.get(sender(1)) == first || c.get(sender(0)) != first {
		t.Error("addresses are not cached by sender")
	}
	for i := range maxCachedAddrs + 1 {
		if got := c.get(sender(i)).AddrPort(); got != sender(i) || len(c) > maxCachedAddrs {
			t.Fatalf("got %v for %v, with %d entries", got, sender(i), len(c))
		}
	}
	if first.AddrPort() != sender(0) {
		t.Errorf("an evicted address changed to %v", first)
	}
}
