package dialer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"time"
)

// LookupFunc has the signature of net.Resolver.LookupNetIP.
type LookupFunc func(ctx context.Context, network, host string) ([]netip.Addr, error)

// Resolve returns the IP addresses of host:port in dial order, and the delay between attempts.
//
// If the host has both IPv4 and IPv6 addresses, the families alternate (RFC 8305) and the delay is stagger/4, so an
// unreachable family costs little. IPv4 comes first because a development broker listens on 127.0.0.1 only.
func Resolve(ctx context.Context, lookup LookupFunc, addr string, stagger time.Duration) ([]string, time.Duration, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, 0, err
	}
	if _, err := netip.ParseAddr(host); err == nil {
		return []string{addr}, stagger, nil
	}
	fallback := stagger / 4
	ips, err := lookupHost(ctx, lookup, host, fallback)
	if err != nil {
		return nil, 0, err
	}
	var v4, v6, addrs []string
	for _, ip := range ips {
		if ip = ip.Unmap(); ip.Is4() {
			v4 = append(v4, net.JoinHostPort(ip.String(), port))
		} else {
			v6 = append(v6, net.JoinHostPort(ip.String(), port))
		}
	}
	for ; len(v4) > 0 && len(v6) > 0; v4, v6 = v4[1:], v6[1:] {
		addrs, stagger = append(addrs, v4[0], v6[0]), fallback
	}
	return append(append(addrs, v4...), v6...), stagger, nil
}

// lookupHost looks up both address families. Some DNS servers never respond to AAAA queries, so a lookup of IPv4 alone
// starts after the fallback delay, and the first result wins.
func lookupHost(ctx context.Context, lookup LookupFunc, host string, fallback time.Duration) ([]netip.Addr, error) {
	errFallback := errors.New("IPv4 lookup failed")
	var cause error
	ips, err := Race(ctx, []string{"ip", "ip4"}, fallback, func(ctx context.Context, network string) ([]netip.Addr, error) {
		ips, err := lookup(ctx, network, host)
		if network == "ip" {
			cause = err
		} else if err != nil {
			err = errFallback // the host may have IPv6 addresses only
		}
		return ips, err
	}, func(err error) bool { return !errors.Is(err, errFallback) }, func([]netip.Addr) {})
	if err != nil {
		return nil, cmp.Or(cause, ctx.Err())
	}
	return ips, nil
}

// udpAddr parses an address that Resolve returned.
func udpAddr(addr string) (*net.UDPAddr, error) {
	ap, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, err
	}
	return net.UDPAddrFromAddrPort(netip.AddrPortFrom(ap.Addr().Unmap(), ap.Port())), nil
}

// ValidateAddr checks that an address has the form host:port. It does not resolve the host.
func ValidateAddr(a string) error {
	host, port, err := net.SplitHostPort(a)
	if err != nil {
		return fmt.Errorf("address %q is not host:port: %w", a, err)
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return fmt.Errorf("address %q has no port between 1 and 65535", a)
	}
	if host == "" {
		return fmt.Errorf("address %q has no host", a)
	}
	return nil
}
