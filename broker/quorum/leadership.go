package quorum

import (
	"time"

	"github.com/hashicorp/raft"

	"felix.dev/felix/internal/base/sleep"
)

// leadership reports leadership changes to GroupConfig.OnLeader. It follows raft's notifications, except that a stuck
// group is reported as not leading.
type leadership struct {
	g        *Group
	changes  chan bool     // raft's NotifyCh; raft blocks while the channel is full
	wake     chan struct{} // signals that the group became stuck or recovered
	reported Leadership    // the last reported value; used only by loop
}

// leadershipQueueSize is the number of notifications that can be queued before raft blocks.
const leadershipQueueSize = 64

func newLeadership(g *Group) *leadership {
	return &leadership{g: g, changes: make(chan bool, leadershipQueueSize), wake: make(chan struct{}, 1)}
}

func (l *leadership) loop() {
	leads := false
	for {
		select {
		case leads = <-l.changes:
		case <-l.wake:
		case <-l.g.raftStopped:
			l.report(false)
			return
		}
		l.report(leads && l.g.watchdog.stuck() == nil)
	}
}

func (l *leadership) report(leading bool) {
	if leading == l.reported.Leading {
		return
	}
	if leading {
		l.reported.Term = l.g.raft.CurrentTerm()
	}
	l.reported.Leading = leading
	l.g.announcer.leading.Store(leading)
	l.g.announcer.notify() // notify ignored the entries committed before announcer.leading was set
	l.g.logger.Info("leadership", "leading", leading, "term", l.reported.Term)
	if m := l.g.n.cfg.Metrics.Leadership; m != nil {
		m(l.g.id, leading)
	}
	if l.g.cfg.OnLeader != nil {
		l.g.cfg.OnLeader(l.reported)
	}
}

// handleStuckChange is called by the watchdog when the group becomes stuck or recovers.
func (g *Group) handleStuckChange(stuck *StuckError) {
	if m := g.n.cfg.Metrics.Stuck; m != nil {
		m(g.id, stuck != nil)
	}
	if stuck != nil {
		g.logger.Error("Raft group is stuck on this broker; another replica can take over leadership", "err", error(stuck))
		if stuck.Err == nil { // fail proposals only on a hang; after a write error, raft fails them with a more precise error
			g.proposals.expire(time.Now())
		}
	} else {
		g.logger.Info("Raft group is no longer stuck")
	}
	sleep.Wake(g.leader.wake)
}

// electionTrigger makes a follower start an election promptly. raft checks for leader contact only at random intervals
// of one to two timeouts. The trigger forces that check as soon as the leader has been silent for too long, and earlier
// if the leader's connection has closed, as it does after a crash.
type electionTrigger struct {
	lastContact    time.Time // the leader contact for which stagger, a random extra delay, was chosen
	stagger        time.Duration
	timeoutLowered bool
}

// checkLeaderContact triggers an election if the leader has been silent for too long. The node's ticker calls it.
func (g *Group) checkLeaderContact(now time.Time) {
	t := g.n.cfg.Timings
	i := &g.election
	_, leader := g.raft.LeaderWithID()
	contact := g.raft.LastContact()
	if g.raft.State() != raft.Follower || leader == "" || contact.IsZero() {
		i.reset(g)
		return
	}
	if contact != i.lastContact { // the leader is alive; choose a new random delay, so that followers time out at different moments
		i.reset(g)
		i.lastContact, i.stagger = contact, g.n.randomDuration(t.Heartbeat/4)
	}
	// Wait longer than the heartbeat timeout before forcing raft's check, because a busy host delays heartbeats.
	limit := t.Heartbeat * 3 / 2
	if s, err := ParseServer(string(leader)); err == nil && g.n.inbound.isDisconnected(s) {
		limit = max(t.Lease, t.Heartbeat/2)
	}
	if now.Sub(contact) < limit+i.stagger || i.timeoutLowered || !g.isVoter() {
		return
	}
	// Lowering the timeout makes raft check for leader contact immediately. reset restores the timeout, because a
	// leader derives its heartbeat interval from the timeout.
	i.timeoutLowered = true
	c := g.raft.ReloadableConfig()
	c.HeartbeatTimeout = min(limit, t.loweredHeartbeat())
	if err := g.raft.ReloadConfig(c); err != nil {
		g.logger.Debug("cannot lower the Raft heartbeat timeout", "err", err)
	}
}

// loweredHeartbeat returns a timeout just below Heartbeat. raft rechecks leader contact only if the timeout
// decreases.
func (t Timings) loweredHeartbeat() time.Duration { return t.Heartbeat - time.Millisecond }

// reset restores the configured heartbeat timeout.
func (i *electionTrigger) reset(g *Group) {
	if !i.timeoutLowered {
		return
	}
	i.timeoutLowered = false
	c := g.raft.ReloadableConfig()
	c.HeartbeatTimeout = g.n.cfg.Timings.Heartbeat
	if err := g.raft.ReloadConfig(c); err != nil {
		g.logger.Debug("cannot restore the Raft heartbeat timeout", "err", err)
	}
}
