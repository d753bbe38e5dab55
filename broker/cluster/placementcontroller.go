package cluster

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

// placementController reconciles placement and leadership while this broker leads the
// metadata group. It also detects when this broker has been isolated for a long time.
type placementController struct {
	c       *Cluster
	wake    kick
	balance *balancer
	rush    atomic.Bool // an administrator requested an immediate rebalance
	doubt   atomic.Bool // a peer reported that this broker was removed

	cancel context.CancelFunc
	done   chan struct{}

	placed     placed    // inputs of the last plan that was fully applied
	leaderless time.Time // zero while there is a metadata leader
}

// placementInputs identifies the inputs of a placement plan.
type placed struct {
	version uint64
	down    string
}

func newPlacementController(c *Cluster) *placementController {
	return &placementController{c: c, wake: newKick(), balance: newBalancer(c.cfg.Timings.Settle)}
}

func (s *placementController) start() {
	ctx, cancel := context.WithCancel(s.c.ctx)
	s.cancel, s.done = cancel, make(chan struct{})
	s.c.wg.Go(func() {
		defer close(s.done)
		s.run(ctx)
	})
}

func (s *placementController) stop() {
	if s.cancel != nil {
		s.cancel()
		<-s.done
	}
}

// suspectRemoval makes the controller check whether this broker is still a member.
func (s *placementController) doubts() {
	s.doubt.Store(true)
	s.wake.now()
}

func (s *placementController) run(ctx context.Context) {
	t := s.c.cfg.Timings
	for {
		changed, led := s.c.Changed(), s.c.LeadersChanged()
		again := t.Exchange
		if s.c.meta.Load().State().Leading {
			unsettled, err := s.govern(ctx)
			if err != nil && ctx.Err() == nil {
				s.c.cfg.Log.Warn("failed to reconcile placement; retrying", "error", err)
			}
			if unsettled || err != nil {
				again = t.Retry
			}
		} else {
			s.lookForLeader(ctx)
		}
		timer := time.NewTimer(jittered(again))
		select {
		case <-ctx.Done():
		case <-changed:
		case <-led:
		case <-s.wake:
		case <-timer.C:
		}
		timer.Stop()
		if !rest(ctx) {
			return
		}
	}
}

// reconcile updates the catalog's assignments and transfers at most one leadership. unsettled is true if work
// remains.
func (s *placementController) govern(ctx context.Context) (unsettled bool, err error) {
	c := s.c
	s.leaderless = time.Time{}
	ready, cancel := context.WithTimeout(ctx, c.cfg.Timings.Change)
	defer cancel()
	if err := c.metadataReady(ready); err != nil {
		return true, err
	}
	if c.State().Importing() {
		return true, nil
	}
	more, err := s.place(ctx)
	if err != nil || more {
		return true, err
	}
	return s.level(ctx), nil
}

// balanceLeaders transfers at most one group to its preferred leader.
func (s *placementController) level(ctx context.Context) (unsettled bool) {
	c := s.c
	now := time.Now()
	if s.rush.Swap(false) {
		s.balance.forget()
	}
	groups := c.State().Groups()
	leader := func(id uint32) string {
		node, _, _ := c.Leader(id)
		return node
	}
	s.balance.calm(now, groups)
	h, ok, pending := s.balance.next(now, groups, leader, c.eligibleToLead())
	if ok {
		c.cfg.Log.Info("rebalancing group leadership", "group", h.group, "from", h.from, "to", h.to)
		call, cancel := context.WithTimeout(ctx, c.cfg.Timings.Change)
		defer cancel()
		if err := c.transfer(call, h); err != nil && ctx.Err() == nil {
			c.cfg.Log.Warn("leader rebalancing postponed", "group", h.group, "error", err)
		}
	}
	return pending
}

func (c *Cluster) transfer(ctx context.Context, h handover) error {
	return c.call(ctx, h.from, methodTransfer, transferRequest{Group: h.group, To: h.to}, nil, func(ctx context.Context) error {
		return c.handOverTo(ctx, h.group, h.to, c.cfg.Self.Node)
	})
}

// checkMembership registers this broker again if it has had no metadata leader for an exchange interval, or
// suspects its removal. The response reveals whether it was removed while it was unreachable.
func (s *placementController) lookForLeader(ctx context.Context) {
	c := s.c
	now := time.Now()
	_, ok := c.metadataLeader()
	switch doubt := s.doubt.Swap(false); {
	case doubt:
	case ok && !s.silent():
		s.leaderless = time.Time{}
		return
	case s.leaderless.IsZero():
		s.leaderless = now
		return
	case now.Sub(s.leaderless) < c.cfg.Timings.Exchange:
		return
	}
	if _, troubles, err := c.registerOnce(ctx); final(err) {
		var e *Error
		if errors.As(err, &e) && e.Code == CodeRemoved {
			c.fail(e)
			return
		}
		c.cfg.Log.Error("the other brokers do not recognize this broker as a member", "error", err, "tried", troubles)
	}
}

// leaderUnresponsive reports whether the metadata leader has not contacted this broker for an exchange
// interval.
func (s *placementController) silent() bool {
	st := s.c.meta.Load().State()
	return !st.Leading && !st.LastContact.IsZero() && time.Since(st.LastContact) > s.c.cfg.Timings.Exchange
}
