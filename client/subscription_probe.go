package client

import (
	"time"

	"felix.dev/felix/internal/base/sleep"
)

// brokerProbe looks for a better broker than the one that serves an attachment.
type brokerProbe struct {
	delay func() time.Duration
	// try returns the address at which to resume or, if there is none, whether to try again.
	try func() (addr string, again bool)
}

// startProbe runs the probe that an attachment needs, if any. On success it interrupts the event stream, so that the
// subscription resumes at the better broker.
func (s *Subscription) startProbe(a *attachment) {
	if a.closed == nil || s.cfg.NoReconnect {
		return
	}
	t := s.target
	t.noProxy = true
	var p brokerProbe
	switch {
	case a.lateFollower != "":
		p = s.followerProbe(a.lateFollower)
	case a.outOfZone:
		p = s.zoneProbe(t, a.conn.Addr)
	default:
		p = s.leaderProbe(t, a.conn.Addr)
	}
	s.client.goBackground(func() { p.run(a) })
}

func (p brokerProbe) run(a *attachment) {
	for again := true; again; {
		select {
		case <-a.closed:
			return
		case <-time.After(sleep.Jitter(p.delay())):
		}
		var addr string
		if addr, again = p.try(); addr != "" {
			a.leader.Store(&addr)
			a.Receiver.CancelRead(0)
			return
		}
	}
}

// leaderProbe tries to reach the leader of a proxied subscription.
func (s *Subscription) leaderProbe(t subscribeTarget, proxy string) brokerProbe {
	return brokerProbe{
		delay: sleep.Doubling(minProbeInterval, maxProbeInterval).NextBackOff,
		try: func() (string, bool) {
			probe, leader, err := s.client.attach(s.lifetime, t, Latest(), proxy)
			if err != nil {
				return "", true
			}
			probe.close()
			return leader, false
		},
	}
}

// followerProbe waits for a dial that is still in progress. Otherwise a burst of subscribers, whose handshakes are slow,
// would remain on the leader.
func (s *Subscription) followerProbe(follower string) brokerProbe {
	deadline := time.Now().Add(s.client.cfg.DialTimeout)
	return brokerProbe{
		delay: func() time.Duration { return minProbeInterval },
		try: func() (string, bool) {
			if _, ok := s.client.pool.Established(follower); ok {
				return follower, false
			}
			return "", time.Now().Before(deadline)
		},
	}
}

// zoneProbe asks the leader for a replica in the client's zone. The delay keeps growing across attachments, because a
// follower that accepts the probe can still reject the subscription's position.
func (s *Subscription) zoneProbe(t subscribeTarget, leader string) brokerProbe {
	return brokerProbe{
		delay: func() time.Duration {
			delay := min(max(2*time.Duration(s.zoneProbeDelay.Load()), minProbeInterval), maxProbeInterval)
			s.zoneProbeDelay.Store(int64(delay))
			return delay
		},
		try: func() (string, bool) {
			probe, _, err := s.client.attach(s.lifetime, t, Latest(), leader)
			if err != nil {
				return "", true
			}
			if probe.close(); probe.atFollower {
				return leader, false
			}
			return "", probe.outOfZone
		},
	}
}
