package replica

import (
	"context"
	"errors"
	"sync"
	"time"

	"felix.dev/felix/broker/quorum"
	"felix.dev/felix/broker/stream"
)

// leadershipState stores the latest leadership notification for leadershipLoop.
type mailbox struct {
	wake chan struct{} // capacity 1

	mu     sync.Mutex // guards the fields below; no other lock is acquired under it
	now    quorum.Leadership
	number uint64             // number of notifications received
	cancel context.CancelFunc // cancels the work started for the previous notification; may be nil
}

// OnLeader is the callback for quorum.GroupConfig.OnLeader.
func (g *Group) OnLeader(l quorum.Leadership) {
	m := &g.leadership
	m.mu.Lock()
	m.now = l
	m.number++
	cancel := m.cancel
	m.mu.Unlock()
	if !l.Leading {
		g.pause()
	}
	if cancel != nil {
		cancel()
	}
	wake(m.wake)
}

// take returns the latest notification and a context that the next one cancels.
func (m *mailbox) take(parent context.Context) (quorum.Leadership, context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(parent)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cancel = cancel
	return m.now, ctx, cancel
}

// leadershipLoop reacts to leadership changes. It starts serving after a barrier, and redirects subscribers
// when another broker takes over.
func (g *Group) lead() {
	for {
		l, ctx, cancel := g.leadership.take(g.ctx)
		if l.Leading {
			g.begin(ctx, l.Term)
		} else {
			g.end(ctx)
		}
		select {
		case <-g.leadership.wake:
			cancel()
		case <-g.ctx.Done():
			cancel()
			g.handOver()
			return
		}
	}
}

// becomeLeader starts serving once all entries of earlier leaders are applied. It returns early if the
// leadership is lost.
func (g *Group) begin(ctx context.Context, term uint64) {
	for ctx.Err() == nil {
		err := g.Ready(ctx)
		if err == nil {
			g.serve(ctx, term)
			return
		}
		if errors.Is(err, quorum.ErrNotLeader) || errors.Is(err, quorum.ErrClosed) {
			return // another notification follows
		}
		if ctx.Err() == nil {
			g.cfg.Log.Warn("the leader cannot serve yet", "err", err)
		}
		sleep(ctx, 50*time.Millisecond)
	}
}

// serve admits publishers and subscribers, unless a later notification has arrived.
func (g *Group) serve(ctx context.Context, term uint64) {
	g.mu.Lock()
	// OnLeader stores a loss of leadership and then pauses under g.mu. Either that pause follows this block
	// and undoes it, or this block sees the notification.
	m := &g.leadership
	m.mu.Lock()
	still := ctx.Err() == nil && m.now.Leading
	m.mu.Unlock()
	if still {
		g.serving.Store(true)
		for _, s := range g.bySlot {
			s.lead()
		}
		g.servingTerm.Store(term)
	}
	n := len(g.bySlot)
	g.mu.Unlock()
	if still {
		g.cfg.Log.Info("became group leader", "shards", n)
		g.cfg.Changed()
	}
}

// pause immediately rejects new publishes and subscriptions. Existing subscriptions stay open.
func (g *Group) pause() {
	g.mu.Lock()
	was := g.serving.Swap(false)
	for _, s := range g.bySlot {
		s.Pause()
	}
	g.mu.Unlock()
	g.proposer.drop(notLeading(nil))
	if was {
		g.cfg.Log.Info("lost group leadership")
		g.cfg.Changed()
	}
}

// stepDown waits up to Config.HandOver to learn the new leader, and then redirects the subscribers.
func (g *Group) end(ctx context.Context) {
	if !g.hasReaders() {
		g.handOver()
		return
	}
	deadline := time.Now().Add(g.cfg.HandOver)
	for !g.elsewhere(g.State()) && time.Now().Before(deadline) {
		if !sleep(ctx, 10*time.Millisecond) {
			return // a new notification arrived, and this broker may lead again
		}
	}
	g.handOver()
}

func (g *Group) hasReaders() bool {
	for _, s := range g.all() {
		if s.Info().Subscriptions > 0 {
			return true
		}
	}
	return false
}

// otherLeaderKnown reports whether another broker is known to lead.
func (g *Group) elsewhere(st quorum.State) bool { return st.LeaderKnown && !st.Leading }

// redirectSubscribers ends the subscriptions of all shards, and names the new leader if it is known.
func (g *Group) handOver() {
	reason, to := stream.EndDeposed, (*stream.Moved)(nil)
	if st := g.State(); g.elsewhere(st) {
		if to = g.cfg.Moved(st.Leader.Node, st.Term); to != nil {
			reason = stream.EndMoved
		}
	}
	for _, s := range g.all() { // only this goroutine starts serving, so that cannot happen concurrently
		s.Unlead(reason, to)
	}
}
