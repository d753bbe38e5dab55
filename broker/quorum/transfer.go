package quorum

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

const transferPollInterval = time.Millisecond

var errNoElection = errors.New("the target did not start an election in time")

// Transfer transfers leadership to voter s, or to the most up-to-date voter if s is zero. It returns nil once this
// server has stepped down, or immediately if s is this server. After a failed transfer this server continues to lead.
// If ctx ends first, the transfer continues in the background.
func (g *Group) Transfer(ctx context.Context, s Server) error {
	term := g.raft.CurrentTerm()
	if g.raft.State() != raft.Leader {
		return ErrNotLeader
	}
	if stuck := g.watchdog.stuck(); stuck != nil {
		return stuck
	}
	if s == (Server{}) {
		best, ok := g.successor()
		if !ok {
			return fmt.Errorf("%w: no other voter is up to date", ErrBehind)
		}
		s = best
	}
	switch m, ok := g.member(s); {
	case s == g.n.cfg.Self:
		return nil
	case !ok:
		return fmt.Errorf("%w: %s", ErrNotMember, s)
	case !m.Voter:
		return fmt.Errorf("%w: %s", ErrNotVoter, s)
	}
	if ok, lag := g.CaughtUp(s); !ok {
		return fmt.Errorf("%w: %s is %d entries behind", ErrBehind, s, lag)
	}
	done := make(chan error, 1)
	if !g.spawn(func() { done <- g.transfer(s, term) }) {
		return ErrClosed
	}
	select {
	case err := <-done:
		if err != nil {
			return fmt.Errorf("quorum: group %d: transfer to %s: %w", g.id, s, err)
		}
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// transfer brings the target up to date and tells it to start an election.
//
// transfer replaces raft's LeadershipTransferToServer, which waits without a deadline for the target's replication
// goroutine and rejects all proposals meanwhile, even in later terms. Here every step has a deadline. The waits only
// help the target win: TimeoutNow starts an ordinary election, which is safe at any time.
func (g *Group) transfer(to Server, term uint64) error {
	if !g.transferring.CompareAndSwap(false, true) {
		return raft.ErrLeadershipTransferInProgress
	}
	defer g.transferring.Store(false)
	id, timeout := raft.ServerID(to.String()), g.n.cfg.Timings.Election
	steppedDown := func() bool { return g.raft.State() != raft.Leader || g.raft.CurrentTerm() != term }
	replicated := func(index uint64) bool {
		f, ok := g.trans.progress.lookup(id, term)
		return ok && f.match >= index || steppedDown()
	}

	// Check the target before pausing proposals, so that a transfer to a stalled target does not interrupt them.
	last := g.raft.LastIndex()
	if !g.poll(timeout, func() bool { return replicated(last) }) {
		return ErrBehind
	}
	g.proposals.paused.Store(true)
	defer g.proposals.paused.Store(false)
	// Wait for pending proposals, but continue on timeout so that a slow state machine cannot block the transfer.
	g.poll(timeout/2, g.proposals.idle)
	if !g.poll(timeout, func() bool { return replicated(g.raft.LastIndex()) }) {
		return ErrBehind
	}
	if steppedDown() {
		return nil
	}

	failed := make(chan error, 1)
	if !g.spawn(func() {
		if err := g.trans.TimeoutNow(id, raft.ServerAddress(id), &raft.TimeoutNowRequest{}, &raft.TimeoutNowResponse{}); err != nil {
			failed <- err
		}
	}) {
		return ErrClosed
	}
	g.poll(2*timeout, func() bool { return steppedDown() || len(failed) > 0 })
	switch {
	case steppedDown():
		return nil
	case len(failed) > 0:
		return <-failed
	}
	return errNoElection
}

// poll reports whether done returned true before the timeout expired or the group closed.
func (g *Group) poll(timeout time.Duration, done func() bool) bool {
	deadline := time.After(timeout)
	for !done() {
		select {
		case <-time.After(transferPollInterval):
		case <-deadline:
			return done()
		case <-g.closing:
			return false
		}
	}
	return true
}

// successor returns the most up-to-date of the other voters that are caught up (see CaughtUp), or false if none is.
func (g *Group) successor() (Server, bool) {
	members, err := g.Members()
	if err != nil {
		return Server{}, false
	}
	type candidate struct {
		server  Server
		match   uint64
		contact time.Time
	}
	var candidates []candidate
	for _, m := range members {
		if !m.Voter || m.Server == g.n.cfg.Self {
			continue
		}
		if ok, _ := g.CaughtUp(m.Server); ok {
			f, _ := g.trans.progress.lookup(raft.ServerID(m.String()), g.raft.CurrentTerm())
			candidates = append(candidates, candidate{m.Server, f.match, f.lastContact})
		}
	}
	if len(candidates) == 0 {
		return Server{}, false
	}
	best := slices.MaxFunc(candidates, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(a.match, b.match), a.contact.Compare(b.contact))
	})
	return best.server, true
}
