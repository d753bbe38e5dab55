package client

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"felix.dev/felix/broker/wire"
)

// pool holds the client's connections and opens them.
type pool struct {
	client *Client
	// several is closed once more than one broker address is known.
	several chan struct{}

	mu sync.Mutex
	// All guarded by mu.
	conns  []*conn             // the preferred first; a dead one leaves soon
	dials  map[string]*dialing // by target, "" for any broker
	book   *addrBook
	reach  reachability
	closed bool
}

// dialing is an attempt that any number of callers wait for.
type dialing struct {
	done chan struct{}
	err  error // set before done is closed
}

func newPool(c *Client) *pool {
	p := &pool{client: c, several: make(chan struct{}), dials: map[string]*dialing{}, book: newAddrBook(c.cfg.Addrs)}
	if len(p.book.entries) > 1 {
		close(p.several)
	}
	return p
}

// get returns a connection to the target, or to any broker if it is empty. With slot, it also takes a place for a
// subscription, which must be given back with release.
//
// Where another broker is known, it waits for a target no longer than for any address before the next one is tried: who
// was sent to a broker that is gone by now asks another one. The attempt goes on, for those who are sent there later.
func (p *pool) get(ctx context.Context, target string, slot bool) (*conn, error) {
	var tooLong <-chan time.Time
	for {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		p.mu.Lock()
		if p.closed {
			p.mu.Unlock()
			return nil, ErrClosed
		}
		if cn := p.pick(target, slot); cn != nil {
			if slot {
				cn.subs++
			}
			p.mu.Unlock()
			return cn, nil
		}
		d := p.dials[target]
		if d == nil {
			d = p.dial(target)
		}
		if p.book.learned(target) && p.reach.unreachable(target, time.Now()) {
			err := cmp.Or(p.reach.byAddr[target].err, p.noResponse(target))
			p.mu.Unlock()
			return nil, err
		}
		if tooLong == nil && target != "" && p.book.other(target) != "" {
			t := time.NewTimer(p.client.cfg.DialStagger)
			defer t.Stop()
			tooLong = t.C
		}
		p.mu.Unlock()
		select {
		case <-d.done:
			if d.err != nil {
				return nil, d.err
			}
		case <-tooLong:
			p.mu.Lock()
			if p.dials[target] == d {
				p.recordDial([]string{target}, nil, p.noResponse(target))
			}
			p.mu.Unlock()
			return nil, p.noResponse(target)
		case <-ctx.Done():
		}
	}
}

// established is get without dialing or waiting. It returns nil if no connection fits.
func (p *pool) established(target string) *conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil
	}
	return p.pick(target, false)
}

func (p *pool) noResponse(target string) error {
	return &ConnectError{Errs: []error{fmt.Errorf("%s: no response within %v", target, p.client.cfg.DialStagger)}}
}

// pick finds a connection that fits. The lock is held.
func (p *pool) pick(target string, slot bool) *conn {
	for _, cn := range p.conns {
		if cn.alive() && !cn.retiring && (target == "" || cn.addr == target) &&
			(!slot || cn.subs < p.client.cfg.MaxSubscriptionsPerConn) {
			return cn
		}
	}
	return nil
}

// retire begins nothing new on a connection: its broker is shutting down. The others are asked first from now on.
func (p *pool) retire(cn *conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !cn.retiring {
		cn.retiring = true
		p.book.demote(cn.addr)
	}
}

// leave is for a broker that says that it shuts down: nothing new is begun there as long as another one is known. Unlike
// elsewhere it names none, as the best address may be another name of the same broker, like that of a Service in front of
// it, and lead to nobody in a moment. Who asks for any broker gets one that is connected.
func (p *pool) leave(addr string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.book.demote(addr)
	if p.book.other(addr) == "" {
		return
	}
	for _, cn := range p.conns {
		cn.retiring = cn.retiring || cn.addr == addr
	}
}

// elsewhere says which broker to ask instead of one that cannot serve for now, "" if no other one is known. Who asks for any
// broker gets the one that could not last, from now on.
func (p *pool) elsewhere(addr string) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.book.demote(addr)
	slices.SortStableFunc(p.conns, func(a, b *conn) int {
		return cmp.Compare(btoi(a.addr == addr), btoi(b.addr == addr))
	})
	other := p.book.other(addr)
	if other == "" || !p.reach.bootstrapOnly() || !p.book.learned(other) {
		return other
	}
	// The address is probably unreachable too, so it is tried in the background.
	p.book.demote(other)
	if !p.closed && p.dials[other] == nil {
		p.dial(other)
	}
	return ""
}

// recordDial records the outcome of dialing addrs in order. cn is nil if all failed. The lock is held.
func (p *pool) recordDial(addrs []string, cn *conn, err error) {
	for _, addr := range addrs {
		if cn != nil && cn.addr == addr {
			p.reach.connected(addr, p.book.learned(addr), cn.featuresHi.Has(wire.FeatureHiProxy) && p.client.cfg.Peers == nil)
			return
		}
		p.reach.failed(addr, p.book.learned(addr), err, time.Now())
	}
}

func (p *pool) canProxy() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.reach.canProxy
}

// unreachable reports whether the shards of the broker at addr should be proxied.
func (p *pool) unreachable(addr string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.reach.unreachable(addr, time.Now())
}

func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}

// alone says that no other broker is known.
func (p *pool) alone(addr string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.book.other(addr) == ""
}

// failsFast reports whether a closed UDP port ends a dial to addr. Otherwise the handshake is retransmitted, because the
// broker may be starting together with the client or be the only one.
func (p *pool) failsFast(addr string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.book.other(addr) != "" && (p.book.learned(addr) || p.reach.byAddr[addr].everConnected)
}

// release gives a subscription's place back.
func (p *pool) release(cn *conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	cn.subs--
}

// dial starts an attempt to reach a target. The lock is held. The attempt belongs to the client, not to the caller
// that happened to come first, as others wait for it too.
func (p *pool) dial(target string) *dialing {
	d := &dialing{done: make(chan struct{})}
	p.dials[target] = d
	addrs := []string{target}
	if target == "" {
		addrs = p.book.addrs()
	}
	if p.reach.bootstrapOnly() {
		slices.SortStableFunc(addrs, func(a, b string) int { return btoi(p.book.learned(a)) - btoi(p.book.learned(b)) })
	}
	p.client.running.Go(func() {
		cn, err := p.connect(p.client.life, addrs)
		p.mu.Lock()
		delete(p.dials, target)
		if !finalDialError(err) {
			p.recordDial(addrs, cn, err)
		}
		switch {
		case err != nil:
			d.err = err
			p.client.log.Debug("failed to connect", "broker", target, "error", err)
		case p.closed:
			d.err = ErrClosed
			cn.close("client closed")
		default:
			p.conns = append(p.conns, cn)
			p.client.running.Go(func() { p.attend(cn) })
		}
		p.mu.Unlock()
		close(d.done)
	})
	return d
}

// connect tries addresses, and behind each of them all that it resolves to.
func (p *pool) connect(ctx context.Context, addrs []string) (*conn, error) {
	c := p.client
	discard := func(cn *conn) { cn.close("another broker was faster") }
	cn, err := raceDial(ctx, addrs, c.cfg.DialStagger, func(ctx context.Context, addr string) (*conn, error) {
		p.mu.Lock()
		learned := p.book.learned(addr)
		p.mu.Unlock()
		if c.cfg.Peers != nil {
			return c.newConn(ctx, addr, addr, learned)
		}
		lookup, cancel := context.WithTimeout(ctx, c.cfg.DialTimeout)
		defer cancel()
		ips, stagger, err := resolve(lookup, net.DefaultResolver.LookupNetIP, addr, c.cfg.DialStagger)
		if err != nil {
			return nil, err
		}
		return raceDial(ctx, ips, stagger, func(ctx context.Context, ip string) (*conn, error) {
			return c.newConn(ctx, addr, ip, learned)
		}, finalDialError, discard)
	}, finalDialError, discard)
	if err != nil && ctx.Err() != nil {
		return nil, ErrClosed
	}
	return cn, err
}

// attend serves a connection until it ends.
func (p *pool) attend(cn *conn) {
	c := p.client
	c.log.Debug("connected", "broker", cn.addr, "remote", cn.link.RemoteAddr().String(),
		"transport", transportOf(cn.link), "gso", cn.link.State().GSO)
	if cn.features.Has(wire.FeatureTopology) {
		c.running.Go(func() { c.followTopology(cn) })
	}
	c.running.Go(cn.watch)
	cn.acceptEvents()
	p.mu.Lock()
	p.conns = slices.DeleteFunc(p.conns, func(o *conn) bool { return o == cn })
	closed := p.closed
	if !closed {
		p.book.demote(cn.addr)
	}
	p.mu.Unlock()
	if !closed {
		c.log.Warn("lost a connection", "broker", cn.addr, "error", cn.why())
	}
}

// learn adds the brokers of a topology.
func (p *pool) learn(brokers []Broker) {
	p.mu.Lock()
	defer p.mu.Unlock()
	before := len(p.book.entries) // it never decreases
	for _, b := range brokers {
		p.book.learn(b.Addr)
	}
	if before <= 1 && len(p.book.entries) > 1 {
		close(p.several)
	}
}

// close ends all connections. Nothing can be opened afterwards.
func (p *pool) close() {
	p.mu.Lock()
	p.closed = true
	conns := slices.Clone(p.conns)
	p.mu.Unlock()
	for _, cn := range conns {
		cn.close("client closed")
	}
}
