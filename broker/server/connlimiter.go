package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/internal/base/heap"
	"felix.dev/felix/internal/transport"
	"felix.dev/felix/internal/transport/tcpmux"
)

// QUIC validates the source addresses of new connections once handshakes occupy 1/verifyShare of the connection slots,
// and at least minVerifyHandshakes. Validation costs a round trip, and quic-go drops its Retry packets in a burst.
const verifyShare, minVerifyHandshakes = 8, 256

// socketKernelBytes estimates the kernel's memory for an idle TCP socket.
const socketKernelBytes = 4 << 10

// refusalsPerSecond is how many clients per second learn which connection limit they exceed. Each costs a handshake.
const refusalsPerSecond = 8

var (
	errConnections = errors.New("too many connections")
	errAddress     = errors.New("too many connections from this address")
	errDescriptors = errors.New("too many TCP connections")
	errMemory      = errors.New("too many connections for the broker's memory")
)

// connLimiter counts connections from their first packet until they close. Except for refusalsPerSecond, a connection
// over a limit is rejected before any handshake work is done.
type connLimiter struct {
	max, perAddr int
	maxTCP       int // TCP connection limit: 5/8 of the file descriptors, leaving 2/8 for shard logs and 1/8 for the rest
	rejected     metrics.Counters[metrics.RejectReason]
	memory       *memory.Budget
	refusals     *rate.Limiter
	log          *slog.Logger
	warnings     map[error]*rate.Sometimes // limits the log to one line a minute for each limit; read-only

	mu          sync.Mutex
	total       int // connections, handshakes included
	established int // connections that have completed their handshake
	tcp         int // TCP connections, handshakes included
	byAddr      map[netip.Addr]int
}

func newConnLimiter(maximum, perAddr int, rejected metrics.Counters[metrics.RejectReason], log *slog.Logger) *connLimiter {
	return &connLimiter{
		max: maximum, perAddr: perAddr, maxTCP: tcpmux.OpenFileLimit() / 8 * 5,
		rejected: rejected, byAddr: make(map[netip.Addr]int),
		refusals: rate.NewLimiter(refusalsPerSecond, refusalsPerSecond), log: log,
		warnings: map[error]*rate.Sometimes{
			errConnections: {Interval: time.Minute}, errAddress: {Interval: time.Minute}, errDescriptors: {Interval: time.Minute},
			errMemory: {Interval: time.Minute},
		},
	}
}

type connSlotKey struct{}

// connSlot represents one connection in the limiter's counts. connLimiter.mu guards its established field.
type connSlot struct {
	addr        netip.Addr
	isTCP       bool
	established bool
}

func newConnSlot(remote net.Addr) *connSlot {
	return &connSlot{addr: addrOf(remote), isTCP: remote.Network() == "tcp"}
}

// bytes estimates the memory of an idle connection.
func (s *connSlot) bytes() int64 {
	if s.isTCP {
		return 16 << 10
	}
	return 56 << 10
}

// admit takes a connection slot and releases it when ctx ends, even during the handshake. If the client should
// receive the error, it is a *transport.Refusal.
func (l *connLimiter) admit(ctx context.Context, remote net.Addr) (context.Context, error) {
	slot := newConnSlot(remote)
	if err := l.acquire(slot); err != nil {
		l.warnings[errors.Unwrap(err)].Do(func() {
			l.log.Warn("rejecting connections at a connection limit", slog.String("remote", remote.String()), slog.Any("error", err))
		})
		if !l.refusals.Allow() {
			return nil, err
		}
		return nil, &transport.Refusal{Err: err}
	}
	context.AfterFunc(ctx, func() { l.release(slot) })
	return context.WithValue(ctx, connSlotKey{}, slot), nil
}

// verifyAddress implements quic.Transport.VerifySourceAddress. See verifyShare.
func (l *connLimiter) verifyAddress(net.Addr) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.total-l.established >= max(minVerifyHandshakes, l.max/verifyShare)
}

// handshakes returns the number of handshakes in progress.
func (l *connLimiter) handshakes() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.total - l.established
}

// freeSlots returns how many more connections of remote's transport the limits allow from all addresses together.
func (l *connLimiter) freeSlots(remote net.Addr) int {
	slot := newConnSlot(remote)
	inMemory := (l.memory.LimitFor(memory.Connections) - l.memory.Used(memory.Connections)) / slot.bytes()
	l.mu.Lock()
	defer l.mu.Unlock()
	free := l.max - l.total
	if slot.isTCP {
		free = min(free, l.maxTCP-l.tcp)
	}
	return int(max(min(int64(free), inMemory), 0))
}

// hasQUIC reports whether there is a QUIC connection.
func (l *connLimiter) hasQUIC() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.total > l.tcp
}

// acquire counts the slot, or returns an error that wraps one of the keys of l.warnings.
func (l *connLimiter) acquire(slot *connSlot) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.total >= l.max:
		l.rejected.With(metrics.RejectConnections).Inc()
		return fmt.Errorf("%w: limits.connections is %d", errConnections, l.max)
	case slot.isTCP && l.tcp >= l.maxTCP:
		l.rejected.With(metrics.RejectConnections).Inc()
		return fmt.Errorf("%w: the broker's open-file limit (ulimit -n) allows %d", errDescriptors, l.maxTCP)
	case l.byAddr[slot.addr] >= l.perAddr:
		l.rejected.With(metrics.RejectAddress).Inc()
		return fmt.Errorf("%w: limits.connections_per_address is %d", errAddress, l.perAddr)
	case l.memory.Reserve(memory.Connections, slot.bytes()) != nil:
		l.rejected.With(metrics.RejectConnections).Inc()
		return fmt.Errorf("%w: it holds %d; raise limits.memory_bytes or the container's limit", errMemory, l.total)
	}
	l.total++
	if slot.isTCP {
		l.tcp++
		heap.AddKernel(socketKernelBytes)
	}
	l.byAddr[slot.addr]++
	return nil
}

// markEstablished records that the connection of ctx has finished its handshake.
func (l *connLimiter) markEstablished(ctx context.Context) {
	slot, ok := ctx.Value(connSlotKey{}).(*connSlot)
	if !ok {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if ctx.Err() == nil && !slot.established {
		slot.established = true
		l.established++
	}
}

func (l *connLimiter) release(slot *connSlot) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.total--
	l.memory.Release(memory.Connections, slot.bytes())
	if slot.isTCP {
		l.tcp--
		heap.AddKernel(-socketKernelBytes)
	}
	if slot.established {
		l.established--
	} else {
		l.rejected.With(metrics.RejectHandshake).Inc()
	}
	if l.byAddr[slot.addr]--; l.byAddr[slot.addr] <= 0 {
		delete(l.byAddr, slot.addr)
	}
}

// crowded reports whether more than three quarters of all slots, or of the TCP slots, are in use.
func (l *connLimiter) crowded() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.total*4 > l.max*3 || l.tcp > l.maxTCP/4*3
}

// nearLimit is like crowded, but also considers the slots of one address and the memory for connections.
func (l *connLimiter) nearLimit(remote net.Addr) bool {
	return l.crowded() || l.memory.Used(memory.Connections) > l.memory.LimitFor(memory.Connections)/4*3 || l.addressCrowded(remote)
}

// addressCrowded reports whether remote's address uses at least three quarters of its slots.
func (l *connLimiter) addressCrowded(remote net.Addr) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.byAddr[addrOf(remote)] >= l.perAddr-l.perAddr/4
}

func (l *connLimiter) connections() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.established
}

// addrOf returns the IP address, or for IPv6 its /64, because one client usually has the whole prefix.
func addrOf(a net.Addr) netip.Addr {
	u, ok := a.(interface{ AddrPort() netip.AddrPort })
	if !ok {
		return netip.Addr{}
	}
	ip := u.AddrPort().Addr().Unmap().WithZone("")
	if ip.Is6() {
		if prefix, err := ip.Prefix(64); err == nil {
			return prefix.Addr()
		}
	}
	return ip
}
