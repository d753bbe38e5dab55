package cluster

import (
	"context"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/placement"
	"felix.dev/felix/internal/base/background"
	"felix.dev/felix/internal/base/sleep"
)

// placementController reconciles placement and leadership while this broker leads the metadata group. Otherwise it
// checks whether this broker was removed from the cluster; see checkMembership.
type placementController struct {
	c                  *Cluster
	wake               wakeup
	balancer           *balancer
	rebalanceRequested atomic.Bool // an administrator requested an immediate rebalance
	removalSuspected   atomic.Bool // set when a peer reports that this broker was removed

	cancel context.CancelFunc
	done   chan struct{}

	// history has the recent moves. It is maintained on every broker, and only the controller's goroutine replaces it.
	history atomic.Pointer[placement.History]

	lostShardsChecked uint64    // version of the catalog for which endLostShards last succeeded
	expedited         uint64    // id of the last rebalance request for which the balancer skipped its delays
	measuredAt        time.Time // when the controller last requested measurements
	unbalancedSince   time.Time // since when every plan has had moves by load; zero if the last plan had none
	leaderlessSince   time.Time // when the metadata leader was lost; zero while there is a leader
}

func newPlacementController(c *Cluster) *placementController {
	return &placementController{c: c, wake: newWakeup(), balancer: newBalancer(c.cfg.Timings.Settle)}
}

func (s *placementController) start() {
	ctx, cancel := context.WithCancel(s.c.ctx)
	s.history.Store(placement.NewHistory(s.c.State(), restIntervals*s.c.cfg.Timings.Exchange))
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
func (s *placementController) suspectRemoval() {
	s.removalSuspected.Store(true)
	s.wake.signal()
}

func (s *placementController) run(ctx context.Context) {
	t := s.c.cfg.Timings
	for {
		changed, leadersChanged := s.c.Changed(), s.c.LeadersChanged()
		delay := t.Exchange
		if s.c.meta.Load().State().Leading {
			unsettled, err := s.reconcile(ctx)
			s.c.cfg.Background.Report(background.Placement, "the cluster", err)
			if err != nil && ctx.Err() == nil {
				s.c.cfg.Log.Warn("failed to reconcile placement; retrying", "error", err)
			}
			if unsettled || err != nil {
				delay = t.Retry
			}
		} else {
			s.c.cfg.Background.Report(background.Placement, "the cluster", nil)
			s.observe()
			s.unbalancedSince = time.Time{}
			s.checkMembership(ctx)
		}
		timer := time.NewTimer(jittered(delay))
		select {
		case <-ctx.Done():
		case <-changed:
		case <-leadersChanged:
		case <-s.wake:
		case <-timer.C:
		}
		timer.Stop()
		if sleep.For(ctx, debounceDelay) != nil {
			return
		}
	}
}

// reconcile updates the catalog's assignments and transfers at most one leadership. unsettled is true if work
// remains.
func (s *placementController) reconcile(ctx context.Context) (unsettled bool, err error) {
	c := s.c
	s.leaderlessSince = time.Time{}
	ready, cancel := context.WithTimeout(ctx, c.cfg.Timings.Change)
	defer cancel()
	if _, err := c.awaitMetadataReady(ready); err != nil {
		return true, err
	}
	if c.State().Importing() {
		return true, nil
	}
	more, err := s.applyPlan(ctx)
	if err != nil {
		return true, err
	}
	return s.balanceLeaders(ctx) || more, s.applyStreamLimit(ctx)
}

// applyStreamLimit stores the configured limit on streams in the catalog, where every replica enforces the same value.
// It only raises the limit. Brokers may be configured differently, and a lower value on a broker that joined later must
// not start to reject streams when that broker is elected.
func (s *placementController) applyStreamLimit(ctx context.Context) error {
	want := s.c.cfg.Settings.MaxStreams
	if want <= s.c.State().Settings().MaxStreams {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.c.cfg.Timings.Change)
	defer cancel()
	return s.c.SetSettings(ctx, catalog.Settings{MaxStreams: want})
}

// balanceLeaders transfers at most one group to its preferred leader. unsettled is true if any group needed a transfer.
func (s *placementController) balanceLeaders(ctx context.Context) (unsettled bool) {
	c := s.c
	now := time.Now()
	if s.rebalanceRequested.Swap(false) {
		s.balancer.expedite()
	}
	if request := c.State().Rebalancing().Request; request.Active && request.ID != s.expedited {
		s.expedited = request.ID
		s.balancer.expedite()
	}
	groups := c.State().Groups()
	leader := func(id uint32) string {
		node, _, _ := c.Leader(id)
		return node
	}
	s.balancer.resetStableBackoffs(now, groups)
	h, ok, pending := s.balancer.nextTransfer(now, groups, leader, c.eligibilityCheck())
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

func (c *Cluster) transfer(ctx context.Context, h leaderTransfer) error {
	return c.call(ctx, h.from, methodTransfer, transferRequest{Group: h.group, To: h.to}, nil, func(ctx context.Context) error {
		return c.transferLocal(ctx, h.group, h.to, c.cfg.Self.Node)
	})
}

// checkMembership sends a new join request if this broker has had no metadata leader for an exchange interval, or if a
// peer reported this broker as removed. The response reveals whether this broker was removed while unreachable.
func (s *placementController) checkMembership(ctx context.Context) {
	c := s.c
	now := time.Now()
	_, ok := c.metadataLeader()
	switch suspected := s.removalSuspected.Swap(false); {
	case suspected:
	case ok && !s.leaderUnresponsive():
		s.leaderlessSince = time.Time{}
		return
	case s.leaderlessSince.IsZero():
		s.leaderlessSince = now
		return
	case now.Sub(s.leaderlessSince) < c.cfg.Timings.Exchange:
		return
	}
	c.stopIfRemoved(ctx)
}

// leaderUnresponsive reports whether the metadata leader has not contacted this broker for an exchange interval.
func (s *placementController) leaderUnresponsive() bool {
	st := s.c.meta.Load().State()
	return !st.Leading && !st.LastContact.IsZero() && time.Since(st.LastContact) > s.c.cfg.Timings.Exchange
}
