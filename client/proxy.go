package client

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"felix.dev/felix/broker/wire"
)

// The interval at which a proxied subscription tries the leader doubles from firstProbe to lastProbe.
const (
	firstProbe = 500 * time.Millisecond
	lastProbe  = 30 * time.Second
)

var errLeaderReachable = errors.New("switching from a proxying broker to the shard's leader")

// followRedirect subscribes at the leader or, if that is unreachable, through the broker that sent the redirect. Its
// results are those of attachAt.
func (c *Client) followRedirect(ctx context.Context, t target, start Start, from string, to *wire.NotLeader) (*attachment, string, *wire.NotLeader, error) {
	if to.Addr == from && !t.direct && c.pool.CanProxy() { // several brokers advertise this address
		return c.attachProxied(ctx, t, start, from, to.NodeID)
	}
	a, asked, moved, dialErr := c.attachAt(ctx, t, start, to.Addr)
	if t.direct || !isA[*ConnectError](dialErr) || !c.pool.Unreachable(to.Addr) {
		return a, asked, moved, dialErr
	}
	a, asked, moved, err := c.attachProxied(ctx, t, start, from, to.NodeID)
	if moved != nil && moved.NodeID == to.NodeID { // the cluster cannot proxy
		return nil, to.Addr, nil, dialErr
	}
	return a, asked, moved, err
}

func (c *Client) attachProxied(ctx context.Context, t target, start Start, addr, leader string) (*attachment, string, *wire.NotLeader, error) {
	t.proxyFor = leader
	a, asked, moved, err := c.attachAt(ctx, t, start, addr)
	if a != nil && a.conn.featuresHi.Has(wire.FeatureHiProxy) {
		a.left = make(chan struct{})
	}
	return a, asked, moved, err
}

// seekLeader interrupts a proxied event stream once the shard's current leader accepts a subscription.
func (s *Subscription) seekLeader(a *attachment) {
	if a.left == nil || s.cfg.NoReconnect {
		return
	}
	t := s.target
	t.direct = true
	s.client.background(func() {
		for wait := firstProbe; ; wait = min(2*wait, lastProbe) {
			select {
			case <-a.left:
				return
			case <-time.After(wait/2 + rand.N(wait/2)): //nolint:gosec // jitter
			}
			if probe, leader, err := s.client.attach(s.shut, t, Latest(), a.conn.Addr); err == nil {
				probe.leave()
				a.leader.Store(&leader)
				a.Receiver.CancelRead(0)
				return
			}
		}
	})
}
