package faultnet

import (
	"context"
	"errors"
	"hash/fnv"
	"math/rand/v2"
	"net"
	"sync"
	"syscall"
	"time"
)

// Dial implements peer.Config.DialNet. An address that was never registered is treated as a node name.
func (n *Node) Dial(ctx context.Context, addr string) (net.Conn, error) {
	l := n.network.linkTo(n.name, addr)
	if err := n.network.awaitLink(ctx, l, addr); err != nil {
		return nil, err
	}
	var d net.Dialer
	far, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	local, near, err := socketPair(ctx)
	if err != nil {
		return nil, errors.Join(err, far.Close())
	}
	if !n.network.startProxy(l, near, far) {
		return nil, errors.Join(dialError(addr, net.ErrClosed), local.Close(), near.Close(), far.Close())
	}
	return local, nil
}

func (n *Network) linkTo(from, addr string) link {
	n.mu.Lock()
	defer n.mu.Unlock()
	if node, ok := n.nodes[addr]; ok {
		return link{from, node}
	}
	return link{from, addr}
}

// awaitLink simulates the TCP handshake. It waits until neither direction is cut, and then for the round-trip delay.
func (n *Network) awaitLink(ctx context.Context, l link, addr string) error {
	for {
		n.mu.Lock()
		forward, back, refusing, closed, changed := n.ruleOf(l), n.ruleOf(l.reverse()), n.refusing[l.to], n.closed, n.changed
		n.mu.Unlock()
		var arrived <-chan time.Time
		switch {
		case closed:
			return dialError(addr, net.ErrClosed)
		case forward.isCut || back.isCut:
		case refusing:
			return dialError(addr, syscall.ECONNREFUSED)
		case forward.delay+back.delay == 0:
			return nil
		default:
			arrived = time.After(forward.delay + back.delay)
		}
		select {
		case <-arrived:
			return nil
		case <-changed:
		case <-ctx.Done():
			return dialError(addr, context.Cause(ctx))
		}
	}
}

// socketPair returns both ends of a loopback TCP connection.
func socketPair(ctx context.Context) (local, near net.Conn, err error) {
	var lc net.ListenConfig
	l, err := lc.Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, nil, err
	}
	defer l.Close() //nolint:errcheck // the listener is used only here
	var d net.Dialer
	local, err = d.DialContext(ctx, "tcp", l.Addr().String())
	if err != nil {
		return nil, nil, err
	}
	// Accept cannot block indefinitely, because the dialed connection is already in the accept queue.
	for {
		if near, err = l.Accept(); err != nil {
			return nil, nil, errors.Join(err, local.Close())
		}
		if near.RemoteAddr().String() == local.LocalAddr().String() {
			return local, near, nil
		}
		_ = near.Close() // some other dialer connected to the port, so keep accepting
	}
}

// proxy copies data in both directions between two sockets: near faces the dialer, and far faces the listener.
type proxy struct {
	link      link
	near, far net.Conn
	stranded  bool // whether Strand has permanently stalled the connection; guarded by Network.mu
	done      chan struct{}
	once      sync.Once
}

func (r *proxy) close() {
	r.once.Do(func() {
		close(r.done)
		_ = r.near.Close() // closing both sockets lets both brokers observe the close
		_ = r.far.Close()
	})
}

// startProxy starts a proxy between the two sockets. It returns false if the network is closed.
func (n *Network) startProxy(l link, near, far net.Conn) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return false
	}
	r := &proxy{link: l, near: near, far: far, done: make(chan struct{})}
	n.proxies[r] = struct{}{}
	count := n.dialCounts[l]
	n.dialCounts[l]++
	forward := n.newDirection(r, l, near, far, count)
	back := n.newDirection(r, l.reverse(), far, near, count)
	var ends sync.WaitGroup
	for _, f := range []func(){forward.read, forward.write, back.read, back.write} {
		ends.Go(f)
	}
	n.running.Go(func() {
		ends.Wait()
		r.close()
		n.mu.Lock()
		defer n.mu.Unlock()
		delete(n.proxies, r)
	})
	return true
}

// newDirection returns one direction of a proxy. Its randomness depends only on the seed, the link and the dial count.
func (n *Network) newDirection(r *proxy, l link, from, to net.Conn, count uint64) *direction {
	h := fnv.New64a()
	_, _ = h.Write([]byte(l.from + "\x00" + l.to)) // writing to a hash never fails
	return &direction{
		network: n, proxy: r, link: l, from: from, to: to,
		chunks: make(chan chunk, maxQueuedChunks),
		random: rand.New(rand.NewPCG(n.seed, h.Sum64()+count)), //nolint:gosec // runs must be reproducible
	}
}
