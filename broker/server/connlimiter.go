package server

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/internal/transport/tcpmux"
)

// verifyHandshakes is the number of handshakes in progress at which QUIC validates source addresses, which costs a
// round trip.
const verifyHandshakes = 256

var (
	errConnections = errors.New("server: too many connections")
	errAddress     = errors.New("server: too many connections from this address")
)

// connLimiter counts connections from their first packet until they close. A connection
// over the limit is refused before any handshake work is done.
type connLimiter struct {
	max, perAddr int
	maxTCP       int // 5/8 of the file descriptors; shard logs use 2/8, which leaves 1/8 for the WAL, peers and probes
	rejected     metrics.Counters[metrics.RejectReason]

	mu          sync.Mutex
	total       int // connections, handshakes included
	established int // of those, how many completed their handshake
	tcp         int // of total, how many use TCP
	byAddr      map[netip.Addr]int
}

func newConnLimiter(maximum, perAddr int, rejected metrics.Counters[metrics.RejectReason]) *connLimiter {
	return &connLimiter{
		max: maximum, perAddr: perAddr, maxTCP: tcpmux.OpenFileLimit() / 8 * 5,
		rejected: rejected, byAddr: make(map[netip.Addr]int),
	}
}

type connSlotKey struct{}

// connSlot is one connection's slot. connLimiter.mu guards its established field.
type connSlot struct {
	addr        netip.Addr
	tcp         bool
	established bool
}

// connContext is quic.Transport's ConnContext.
func (g *connLimiter) connContext(ctx context.Context, info *quic.ClientInfo) (context.Context, error) {
	return g.admit(ctx, info.RemoteAddr)
}

// admit takes a connection slot and releases it when ctx ends, even during the handshake.
func (g *connLimiter) admit(ctx context.Context, remote net.Addr) (context.Context, error) {
	p := &connSlot{addr: addrOf(remote), tcp: remote.Network() == "tcp"}
	if err := g.enter(p); err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { g.leave(p) })
	return context.WithValue(ctx, connSlotKey{}, p), nil
}

// verifyAddress implements quic.Transport.VerifySourceAddress.
func (g *connLimiter) verifyAddress(net.Addr) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.total-g.established >= verifyHandshakes
}

func (g *connLimiter) enter(p *connSlot) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.total >= g.max, p.tcp && g.tcp >= g.maxTCP:
		g.rejected.With(metrics.RejectConnections).Inc()
		return errConnections
	case g.byAddr[p.addr] >= g.perAddr:
		g.rejected.With(metrics.RejectAddress).Inc()
		return errAddress
	}
	g.total++
	if p.tcp {
		g.tcp++
	}
	g.byAddr[p.addr]++
	return nil
}

// completed records that the connection of ctx has finished its handshake.
func (g *connLimiter) completed(ctx context.Context) {
	p, ok := ctx.Value(connSlotKey{}).(*connSlot)
	if !ok {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if ctx.Err() == nil && !p.established {
		p.established = true
		g.established++
	}
}

func (g *connLimiter) leave(p *connSlot) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.total--
	if p.tcp {
		g.tcp--
	}
	if p.established {
		g.established--
	} else {
		g.rejected.With(metrics.RejectHandshake).Inc()
	}
	if g.byAddr[p.addr]--; g.byAddr[p.addr] <= 0 {
		delete(g.byAddr, p.addr)
	}
}

// crowded reports whether more than three quarters of all slots, or of the TCP slots, are in use.
func (g *connLimiter) crowded() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.total*4 > g.max*3 || g.tcp > g.maxTCP/4*3
}

func (g *connLimiter) connections() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.established
}

// addrOf returns the IP address, or for IPv6 its /64, because one client usually has the whole prefix.
func addrOf(a net.Addr) netip.Addr {
	u, ok := a.(interface{ AddrPort() netip.AddrPort })
	if !ok {
		return netip.Addr{}
	}
	ip := u.AddrPort().Addr().Unmap().WithZone("")
	if ip.Is6() {
		if p, err := ip.Prefix(64); err == nil {
			return p.Addr()
		}
	}
	return ip
}
