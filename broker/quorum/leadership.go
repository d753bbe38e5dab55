package quorum

import (
	"time"

	"github.com/hashicorp/raft"
)

// leadership reports leadership changes to the group's owner. It follows raft's notifications, except that a
// stuck group is reported as not leading.
type leadership struct {
	g       *Group
	changes chan bool     // raft's NotifyCh; raft blocks while it is full
	wake    chan struct{} // signals that the group became stuck or recovered
	told    Leadership    // the last reported value; used only by loop
}

// leadershipChanges is the number of notifications that can be queued before raft blocks.
const leadershipChanges = 64

func newLeadership(g *Group) *leadership {
	return &leadership{g: g, changes: make(chan bool, leadershipChanges), wake: make(chan struct{}, 1)}
}

func (l *leadership) loop() {
	leads := false
	for {
		select {
		case leads = <-l.changes:
		case <-l.wake:
		case <-l.g.ended:
			l.tell(false)
			return
		}
		l.tell(leads && l.g.watch.stuck() == nil)
	}
}

func (l *leadership) tell(leading bool) {
	if leading == l.told.Leading {
		return
	}
	if leading {
		l.told.Term = l.g.raft.CurrentTerm()
	}
	l.told.Leading = leading
	l.g.announcer.leading.Store(leading)
	l.g.announcer.applied() // announce the entries committed before the flag was set
	l.g.slg.Info("leadership", "leading", leading, "term", l.told.Term)
	if m := l.g.n.cfg.Metrics.Leadership; m != nil {
		m(l.g.id, leading)
	}
	if l.g.cfg.OnLeader != nil {
		l.g.cfg.OnLeader(l.told)
	}
}

// stuckChanged is called by the watchdog when the group becomes stuck or recovers.
func (g *Group) stuckChanged(stuck *StuckError) {
	if m := g.n.cfg.Metrics.Stuck; m != nil {
		m(g.id, stuck != nil)
	}
	if stuck != nil {
		g.slg.Error("Raft group is stuck on this broker; another replica can take over leadership", "err", error(stuck))
		if stuck.Err == nil { // after an error, raft completes the proposals with a more precise result
			g.asked.giveUp(time.Now())
		}
	} else {
		g.slg.Info("Raft group is no longer stuck")
	}
	select {
	case g.leader.wake <- struct{}{}:
	default: // already signalled
	}
}

// electionTrigger makes a follower start an election promptly. raft checks for leader
// contact only at random intervals of one to two timeouts. The trigger forces that check
// when it is due, and earlier if the leader's connection closed, as it does after a crash.
type electionTrigger struct {
	since   time.Time // the leader contact for which stagger was chosen
	stagger time.Duration
	lowered bool
}

// checkLeaderContact is called by the node's ticker.
func (g *Group) checkLeaderContact(now time.Time) {
	t := g.n.cfg.Timings
	i := &g.election
	_, leader := g.raft.LeaderWithID()
	contact := g.raft.LastContact()
	if g.raft.State() != raft.Follower || leader == "" || contact.IsZero() {
		i.reset(g)
		return
	}
	if contact != i.since { // the leader is alive; choose a new random delay, so that followers time out at different moments
		i.reset(g)
		i.since, i.stagger = contact, g.n.random(t.Heartbeat/4)
	}
	// Until the limit, only raft's own randomized check applies, because a busy host delays heartbeats.
	limit := t.Heartbeat * 3 / 2
	if s, err := ParseServer(string(leader)); err == nil && g.n.heard.gone(s) {
		limit = max(t.Lease, t.Heartbeat/2)
	}
	if now.Sub(contact) < limit+i.stagger || i.lowered || !g.voter() {
		return
	}
	// Lowering the timeout makes raft check immediately. reset restores it, because a leader derives its
	// heartbeat interval from it.
	i.lowered = true
	c := g.raft.ReloadableConfig()
	c.HeartbeatTimeout = min(limit, t.loweredHeartbeat())
	if err := g.raft.ReloadConfig(c); err != nil {
		g.slg.Debug("cannot lower the Raft heartbeat timeout", "err", err)
	}
}

// loweredHeartbeat returns a timeout just below Heartbeat. raft rechecks leader contact only if the timeout
// decreases.
func (t Timings) loweredHeartbeat() time.Duration { return t.Heartbeat - time.Millisecond }

// reset restores the configured heartbeat timeout.
func (i *electionTrigger) reset(g *Group) {
	if !i.lowered {
		return
	}
	i.lowered = false
	c := g.raft.ReloadableConfig()
	c.HeartbeatTimeout = g.n.cfg.Timings.Heartbeat
	if err := g.raft.ReloadConfig(c); err != nil {
		g.slg.Debug("cannot restore the Raft heartbeat timeout", "err", err)
	}
}
