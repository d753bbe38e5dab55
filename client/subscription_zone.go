package client

import (
	"context"
	"errors"
	"time"

	"felix.dev/felix/broker/wire"
)

// followerDialWait is how long a subscriber without a zone waits for a connection to a follower, which its network may be
// unable to reach. The dial continues afterwards.
const followerDialWait = 250 * time.Millisecond

var errFollowerAvailable = errors.New("switching to a follower")

// attachAtFollower subscribes at the follower that a leader has selected. After any failure it subscribes at the leader,
// whose response alone is authoritative. Its results are those of attachAt.
func (c *Client) attachAtFollower(ctx context.Context, t subscribeTarget, start Start, leader, follower string) (*attachment, string, *wire.NotLeader, error) {
	hasZone, dialFailed := t.zone != "", c.pool.Unreachable(follower)
	t.zone, t.spread = "", false
	distinct := follower != "" && follower != leader // brokers can share the address of a load balancer
	if distinct && !dialFailed && !hasZone {
		if t.turn.postpones(follower) {
			return nil, follower, nil, errNotRedialTurn
		}
		dial, cancel := context.WithTimeout(ctx, followerDialWait)
		_, err := c.pool.Get(dial, follower, false)
		cancel()
		dialFailed = err != nil
	}
	if distinct && !dialFailed {
		selected := t
		selected.atFollower, selected.proxyFor = true, ""
		a, lastAddr, _, err := c.attachAt(ctx, selected, start, follower)
		if a != nil {
			return a, lastAddr, nil, nil
		}
		if errors.Is(err, errNotRedialTurn) {
			return nil, lastAddr, nil, err
		}
		dialFailed = isA[*ConnectError](err)
	}
	a, lastAddr, moved, err := c.attachAt(ctx, t, start, leader)
	switch {
	case a == nil:
	case distinct && hasZone:
		a.markOutOfZone()
	case distinct && dialFailed:
		a.lateFollower, a.closed = follower, make(chan struct{})
	}
	return a, lastAddr, moved, err
}

func (a *attachment) markOutOfZone() { a.outOfZone, a.closed = true, make(chan struct{}) }
