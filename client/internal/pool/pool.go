package pool

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/client/internal/dialer"
	"felix.dev/felix/internal/transport"
	"felix.dev/felix/internal/transport/network"
)

// Conn is the state that a Pool keeps for one connection. The pool's user embeds it in its own connection type.
type Conn struct {
	// Addr is the address that was dialed, before name resolution.
	Addr string
	Link transport.Conn
	// CanProxy reports whether the broker can proxy this client's requests to other brokers.
	CanProxy bool

	activity activity
	timedOut atomic.Bool           // the monitor closed the connection for lack of a response
	broken   atomic.Pointer[error] // the cause that was passed to closeBroken, or nil

	// The remaining fields are guarded by Pool.mu.
	subscriptions  int  // subscription slots in use
	publishStreams int  // publish slots in use
	retiring       bool // the broker is shutting down, so the pool no longer returns the connection
}

// maxPublishStreams is half of the transport streams that a broker allows on a connection by default. An idempotent
// publisher keeps one open for each shard, which would otherwise leave none for requests and subscriptions.
const maxPublishStreams = 1024

// slotKind is a use of a connection that the pool limits. Beyond the limit, it opens another connection.
type slotKind int

const (
	noSlot slotKind = iota
	subscriptionSlot
	publishSlot
)

// Member is a pointer to a type that embeds Conn.
type Member interface {
	comparable
	base() *Conn
}

func (cn *Conn) base() *Conn { return cn }

// Alive reports whether the connection is open.
func (cn *Conn) Alive() bool { return cn.Link.Context().Err() == nil }

// Err returns the reason why the connection closed.
func (cn *Conn) Err() error { return cn.explain(context.Cause(cn.Link.Context())) }

// closeBroken closes the connection, and makes its errors report the cause. It does nothing to a closed connection.
func (cn *Conn) closeBroken(cause error) {
	if cn.Alive() && cn.broken.CompareAndSwap(nil, &cause) {
		cn.Close(cause.Error())
	}
}

// Close closes the connection. It is idempotent.
func (cn *Conn) Close(reason string) {
	_ = cn.Link.CloseWithError(0, reason) // it fails only if the connection is already closed
}

// Config configures a Pool. Fields without a comment are those of client.Config, with the defaults applied.
type Config[C Member] struct {
	Addrs                    []string
	MaxSubscriptionsPerConn  int
	DialTimeout, DialStagger time.Duration
	Liveness                 Liveness
	Network                  network.Host
	Log                      *slog.Logger
	// NoResolve passes addresses to Open without a DNS lookup.
	NoResolve bool

	// Go starts the pool's goroutines. The owner waits for them after Close.
	Go func(func())
	// Open connects to ip, a resolved form of addr, and authenticates. The learned flag is false if addr is configured.
	Open func(ctx context.Context, addr, ip string, learned bool) (C, error)
	// Serve runs for each pooled connection, and returns when the connection has closed.
	Serve func(C)
	// IsFinal reports whether an error from Open would recur at every other address.
	IsFinal func(error) bool
	// ConnectError combines the errors of the addresses that were tried.
	ConnectError func([]error) error
	// ErrClosed is returned after Close.
	ErrClosed error
}

// Pool opens and shares connections of type C. It is safe for concurrent use.
type Pool[C Member] struct {
	cfg      Config[C]
	lifetime context.Context // cancels dials when the client closes
	// multipleBrokers is closed once more than one broker address is known.
	multipleBrokers chan struct{}
	probeOften      atomic.Bool

	mu sync.Mutex
	// All guarded by mu.
	conns        []C                     // in order of preference; may briefly include closed connections
	dials        map[string]*dialAttempt // by target address, with "" for any broker
	addresses    *addressBook
	reachability reachability
	lastResponse time.Time     // when a broker last responded to a dial
	responded    chan struct{} // closed and replaced when lastResponse changes
	closed       bool
}

// dialAttempt is a dial in progress, which any number of callers can wait for.
type dialAttempt struct {
	done chan struct{}
	err  error // set before the done channel is closed
}

// New returns an empty pool. Dials are cancelled when lifetime ends.
func New[C Member](lifetime context.Context, cfg Config[C]) *Pool[C] {
	p := &Pool[C]{cfg: cfg, lifetime: lifetime, multipleBrokers: make(chan struct{}), dials: map[string]*dialAttempt{}, addresses: newAddressBook(cfg.Addrs)}
	p.responded = make(chan struct{})
	if len(p.addresses.entries) > 1 {
		close(p.multipleBrokers)
	}
	return p
}

// Get returns a connection to target, or to any broker if target is empty. If the slot parameter is true, Get also
// reserves one of the connection's subscription slots, which the caller must return with Release.
//
// If another broker is known, Get waits at most DialStagger for a specific target, so that a caller that was redirected
// to a dead broker can try another. The dial continues for later callers.
func (p *Pool[C]) Get(ctx context.Context, target string, slot bool) (C, error) {
	if slot {
		return p.get(ctx, target, subscriptionSlot)
	}
	return p.get(ctx, target, noSlot)
}

// GetForRequest is like Get without a slot. If target is unreachable and another connection can proxy the request, it
// fails at once even for a configured address. Otherwise every request would first wait for a dial.
func (p *Pool[C]) GetForRequest(ctx context.Context, target string) (C, error) {
	if err := p.bypass(target); err != nil {
		var none C
		return none, err
	}
	return p.get(ctx, target, noSlot)
}

// bypass returns the last dial error if target is unreachable and only other brokers are connected. It then also dials
// target in the background, so that later requests notice its return.
func (p *Pool[C]) bypass(target string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || !p.reachability.isUnreachable(target, time.Now()) {
		return nil
	}
	_, direct := p.pick(target, noSlot)
	proxy, connected := p.pick("", noSlot)
	if direct || !connected || !proxy.base().CanProxy {
		return nil
	}
	if p.dials[target] == nil {
		p.dial(target)
	}
	return p.lastDialError(target)
}

// lastDialError returns the reason that target is unreachable. The caller holds mu.
func (p *Pool[C]) lastDialError(target string) error {
	return cmp.Or(p.reachability.byAddr[target].err, p.noResponseError(target))
}

// GetForPublishing is like Get, but reserves a publish slot, which the caller must return with ReleasePublishing.
// If another connection cannot be opened, as at a connection limit, it exceeds the slots of an existing one.
func (p *Pool[C]) GetForPublishing(ctx context.Context, target string) (C, error) {
	cn, err := p.get(ctx, target, publishSlot)
	if err == nil || ctx.Err() != nil {
		return cn, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	full, ok := p.pick(target, noSlot)
	if !ok || p.closed {
		return cn, err
	}
	full.base().reserve(publishSlot)
	return full, nil
}

func (p *Pool[C]) get(ctx context.Context, target string, slot slotKind) (C, error) {
	var none C
	var timeout <-chan time.Time
	for {
		if ctx.Err() != nil {
			return none, context.Cause(ctx)
		}
		p.mu.Lock()
		if p.closed {
			p.mu.Unlock()
			return none, p.cfg.ErrClosed
		}
		if cn, ok := p.pick(target, slot); ok {
			cn.base().reserve(slot)
			p.mu.Unlock()
			return cn, nil
		}
		d := p.dials[target]
		if d == nil {
			d = p.dial(target)
		}
		if p.addresses.isLearned(target) && p.reachability.isUnreachable(target, time.Now()) {
			err := p.lastDialError(target)
			p.mu.Unlock()
			return none, err
		}
		if timeout == nil && target != "" && p.addresses.firstExcept(target) != "" {
			t := time.NewTimer(p.cfg.DialStagger)
			defer t.Stop()
			timeout = t.C
		}
		p.mu.Unlock()
		select {
		case <-d.done:
			if d.err != nil {
				return none, d.err
			}
		case <-timeout:
			p.mu.Lock()
			if p.dials[target] == d {
				p.recordDial([]string{target}, nil, p.noResponseError(target))
			}
			p.mu.Unlock()
			return none, p.noResponseError(target)
		case <-ctx.Done():
		}
	}
}

// Established is like Get, but neither dials nor waits. ok is false if there is no suitable connection.
func (p *Pool[C]) Established(target string) (cn C, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return cn, false
	}
	return p.pick(target, noSlot)
}

func (p *Pool[C]) noResponseError(target string) error {
	return p.cfg.ConnectError([]error{fmt.Errorf("%s: no response within %v", target, p.cfg.DialStagger)})
}

// pick returns the first usable connection to target. The caller holds mu.
func (p *Pool[C]) pick(target string, slot slotKind) (none C, ok bool) {
	for _, c := range p.conns {
		cn := c.base()
		usable := cn.Alive() && !cn.retiring && (target == "" || cn.Addr == target)
		if usable && p.hasFree(cn, slot) {
			return c, true
		}
	}
	return none, false
}

// hasFree reports whether cn has a free slot of the given kind. The caller holds mu.
func (p *Pool[C]) hasFree(cn *Conn, slot slotKind) bool {
	switch slot {
	case subscriptionSlot:
		return cn.subscriptions < p.cfg.MaxSubscriptionsPerConn
	case publishSlot:
		return cn.publishStreams < maxPublishStreams
	default:
		return true
	}
}

// reserve takes a slot of the given kind. The caller holds Pool.mu.
func (cn *Conn) reserve(slot slotKind) {
	switch slot {
	case subscriptionSlot:
		cn.subscriptions++
	case publishSlot:
		cn.publishStreams++
	case noSlot:
	}
}

// Retire excludes cn from later Get calls, because its broker is shutting down, and demotes the broker's address.
func (p *Pool[C]) Retire(cn *Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !cn.retiring {
		cn.retiring = true
		p.addresses.demote(cn.Addr)
	}
}

// MarkDraining retires the connections to a broker that is shutting down, if another broker is known. Unlike FailOver,
// it suggests no address, because the next one may be an alias of the same broker, such as a Kubernetes Service.
// Callers should request any broker, which prefers an established connection.
func (p *Pool[C]) MarkDraining(addr string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.addresses.demote(addr)
	if p.addresses.firstExcept(addr) == "" {
		return
	}
	for _, c := range p.conns {
		cn := c.base()
		cn.retiring = cn.retiring || cn.Addr == addr
	}
}

// Demote moves a broker and its connections to the end of the order of preference.
func (p *Pool[C]) Demote(addr string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.demote(addr)
}

// demote implements Demote. The caller holds mu.
func (p *Pool[C]) demote(addr string) {
	p.addresses.demote(addr)
	slices.SortStableFunc(p.conns, func(a, b C) int {
		return cmp.Compare(btoi(a.base().Addr == addr), btoi(b.base().Addr == addr))
	})
}

// FailOver demotes a broker that temporarily cannot serve. It returns the address to try instead, or "" if the caller
// should request any broker.
func (p *Pool[C]) FailOver(addr string) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.demote(addr)
	other := p.addresses.firstExcept(addr)
	// Callers share the order, so one that keeps demoting the only reachable broker could confine another to the dead ones.
	if now := time.Now(); p.reachability.isFailing(addr, now) && p.reachability.isFailing(other, now) {
		p.addresses.demote(other)
		return ""
	}
	if other == "" || !p.reachability.bootstrapOnly() || !p.addresses.isLearned(other) {
		return other
	}
	// Only configured addresses have worked so far, so dial this learned address in the background instead.
	p.addresses.demote(other)
	if !p.closed && p.dials[other] == nil {
		p.dial(other)
	}
	return ""
}

// recordDial records a success for cn's address and a failure for each address before it in addrs. cn is nil if all
// failed. The caller holds mu.
func (p *Pool[C]) recordDial(addrs []string, cn *Conn, err error) {
	for _, addr := range addrs {
		if cn != nil && cn.Addr == addr {
			p.reachability.recordSuccess(addr, p.addresses.isLearned(addr), cn.CanProxy)
			return
		}
		p.reachability.recordFailure(addr, p.addresses.isLearned(addr), err, time.Now())
	}
}

// CanProxy reports whether the most recently connected broker can proxy requests to other brokers.
func (p *Pool[C]) CanProxy() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.reachability.canProxy
}

// Unreachable reports whether dials to addr fail and a proxy is available, so that callers should use the proxy.
func (p *Pool[C]) Unreachable(addr string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.reachability.isUnreachable(addr, time.Now())
}

func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}

// OnlyBroker reports whether no broker other than addr is known.
func (p *Pool[C]) OnlyBroker(addr string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.addresses.firstExcept(addr) == ""
}

// FailsFast reports whether a dial to addr should fail as soon as its UDP port is found closed. It returns false for
// the only known broker, and for a configured broker that has never connected and may still be starting.
func (p *Pool[C]) FailsFast(addr string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.addresses.firstExcept(addr) != "" && (p.addresses.isLearned(addr) || p.reachability.byAddr[addr].everConnected)
}

// Release returns a subscription slot that Get reserved.
func (p *Pool[C]) Release(cn *Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	cn.subscriptions--
}

// ReleasePublishing returns a slot that GetForPublishing reserved.
func (p *Pool[C]) ReleasePublishing(cn *Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	cn.publishStreams--
}

// dial starts an attempt to reach target. The attempt uses the pool's context, because several callers may wait for it.
// The caller holds mu.
func (p *Pool[C]) dial(target string) *dialAttempt {
	d := &dialAttempt{done: make(chan struct{})}
	p.dials[target] = d
	addrs := []string{target}
	if target == "" {
		addrs = p.addresses.addrs()
	}
	if p.reachability.bootstrapOnly() {
		slices.SortStableFunc(addrs, func(a, b string) int { return btoi(p.addresses.isLearned(a)) - btoi(p.addresses.isLearned(b)) })
	}
	p.cfg.Go(func() {
		c, err := p.connect(p.lifetime, addrs)
		var cn *Conn
		if err == nil {
			cn = c.base()
		}
		p.mu.Lock()
		delete(p.dials, target)
		if brokerResponded(err) {
			close(p.responded)
			p.lastResponse, p.responded = time.Now(), make(chan struct{})
		}
		if !p.cfg.IsFinal(err) {
			p.recordDial(addrs, cn, err)
		}
		switch {
		case err != nil:
			d.err = err
			p.cfg.Log.Debug("failed to connect", "broker", target, "error", err)
		case p.closed:
			d.err = p.cfg.ErrClosed
			cn.Close("client closed")
		default:
			p.conns = append(p.conns, c)
			p.cfg.Go(func() { p.serve(c) })
		}
		p.mu.Unlock()
		close(d.done)
	})
	return d
}

// connect races addrs and, for each of them, the IP addresses that it resolves to.
func (p *Pool[C]) connect(ctx context.Context, addrs []string) (C, error) {
	cn, err := p.race(ctx, addrs, p.cfg.DialStagger, func(ctx context.Context, addr string) (none C, _ error) {
		p.mu.Lock()
		learned := p.addresses.isLearned(addr)
		p.mu.Unlock()
		if p.cfg.NoResolve {
			return p.cfg.Open(ctx, addr, addr, learned)
		}
		lookup, cancel := context.WithTimeout(ctx, p.cfg.DialTimeout)
		defer cancel()
		ips, stagger, err := dialer.Resolve(lookup, net.DefaultResolver.LookupNetIP, addr, p.cfg.DialStagger)
		if err != nil {
			return none, err
		}
		return p.race(ctx, ips, stagger, func(ctx context.Context, ip string) (C, error) { return p.cfg.Open(ctx, addr, ip, learned) })
	})
	if err != nil && p.lifetime.Err() != nil {
		err = p.cfg.ErrClosed
	}
	return cn, err
}

func (p *Pool[C]) race(ctx context.Context, addrs []string, stagger time.Duration, open func(context.Context, string) (C, error)) (C, error) {
	cn, err := dialer.Race(ctx, addrs, stagger, open, p.cfg.IsFinal, func(late C) { late.base().Close("another broker was faster") })
	if failed, ok := errors.AsType[*dialer.AllFailedError](err); ok {
		err = p.cfg.ConnectError(failed.Errs)
	}
	return cn, err
}

// serve monitors a connection until it closes, and then removes it from the pool.
func (p *Pool[C]) serve(c C) {
	cn := c.base()
	p.cfg.Go(func() { p.monitor(cn) })
	p.cfg.Serve(c)
	p.mu.Lock()
	p.conns = slices.DeleteFunc(p.conns, func(other C) bool { return other == c })
	closed := p.closed
	if !closed {
		p.addresses.demote(cn.Addr)
	}
	p.mu.Unlock()
	if !closed && !transport.IsHandOver(cn.Err()) {
		p.cfg.Log.Warn("lost a connection", "broker", cn.Addr, "error", cn.Err())
	}
}

// Each calls the visit callback, under the pool's lock, for each connection with its number of subscriptions.
func (p *Pool[C]) Each(visit func(c C, subscriptions int)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.conns {
		visit(c, c.base().subscriptions)
	}
}

// Addrs returns the known broker addresses in order of preference.
func (p *Pool[C]) Addrs() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.addresses.addrs()
}

// ConfiguredAddr returns the preferred one of the configured addresses. It returns avoid only if there is no other.
func (p *Pool[C]) ConfiguredAddr(avoid string) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, e := range p.addresses.entries {
		if !e.learned && e.addr != avoid {
			return e.addr
		}
	}
	return avoid
}

// Learn adds broker addresses from the cluster's topology.
func (p *Pool[C]) Learn(addrs ...string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	before := len(p.addresses.entries) // the number of addresses never decreases
	for _, addr := range addrs {
		p.addresses.learn(addr)
	}
	if before <= 1 && len(p.addresses.entries) > 1 {
		close(p.multipleBrokers)
	}
}

// Close closes all connections. Later calls to Get fail.
func (p *Pool[C]) Close() {
	p.mu.Lock()
	p.closed = true
	conns := slices.Clone(p.conns)
	p.mu.Unlock()
	for _, c := range conns {
		c.base().Close("client closed")
	}
}
