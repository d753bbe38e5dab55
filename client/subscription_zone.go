package client

import (
	"context"
	"errors"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/sleep"
)

var errZoneReadable = errors.New("switching to a replica in the client's zone")

// attachAtFollower subscribes at the follower that a leader has selected. After any failure it subscribes at the leader,
// whose response alone is authoritative. Its results are those of attachAt.
func (c *Client) attachAtFollower(ctx context.Context, t subscribeTarget, start Start, leader, follower string) (*attachment, string, *wire.NotLeader, error) {
	t.zone = ""
	distinct := follower != "" && follower != leader // brokers can share the address of a load balancer
	if distinct && !c.pool.Unreachable(follower) {
		selected := t
		selected.atFollower, selected.proxyFor = true, ""
		a, lastAddr, _, err := c.attachAt(ctx, selected, start, follower)
		if a != nil {
			a.atFollower = true
			return a, lastAddr, nil, nil
		}
		if errors.Is(err, errNotRedialTurn) {
			return nil, lastAddr, nil, err
		}
	}
	a, lastAddr, moved, err := c.attachAt(ctx, t, start, leader)
	if a != nil && distinct {
		a.markOutOfZone()
	}
	return a, lastAddr, moved, err
}

func (a *attachment) markOutOfZone() { a.outOfZone, a.closed = true, make(chan struct{}) }

// probeZone periodically asks the leader for a replica in the client's zone. Once there is one, it interrupts the event
// stream, so that the subscription resumes there. The interval keeps growing across attachments, because a follower
// that accepts the probe can still reject the subscription's position.
func (s *Subscription) probeZone(a *attachment, t subscribeTarget) {
	for {
		delay := min(max(2*time.Duration(s.zoneProbeDelay.Load()), minProbeInterval), maxProbeInterval)
		s.zoneProbeDelay.Store(int64(delay))
		select {
		case <-a.closed:
			return
		case <-time.After(sleep.Jitter(delay)):
		}
		probe, _, err := s.client.attach(s.lifetime, t, Latest(), a.conn.Addr)
		if err != nil {
			continue
		}
		if probe.close(); probe.atFollower {
			a.leader.Store(new(a.conn.Addr))
			a.Receiver.CancelRead(0)
		}
		if !probe.outOfZone {
			return
		}
	}
}
