package quorum

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"felix.dev/felix/broker/internal/base/lineage"
	"felix.dev/felix/internal/base/codec"
)

// historyProtocol is the version of the protocol with which servers compare log histories. A dialer offers the version
// in its dial target, and the acceptor confirms it in the hello frame's id. Earlier releases ignore both.
const historyProtocol = 1

// maxAdmittedLeaders limits the leaders whose history a replica remembers. At the limit, it forgets them all.
const maxAdmittedLeaders = 8

var errUnverified = errors.New("quorum: the leader's history is not verified")

// formatHistoryOffer returns the suffix of a dial target that offers history checks.
func formatHistoryOffer(process uint64) string {
	return fmt.Sprintf(" h%d:%x", historyProtocol, process)
}

// parseHistoryOffer returns the dialer's process ID from a dial target, or 0 if the dialer does not offer history
// checks.
func parseHistoryOffer(target string) uint64 {
	for field := range strings.FieldsSeq(target) {
		if text, ok := strings.CutPrefix(field, fmt.Sprintf("h%d:", historyProtocol)); ok {
			if process, err := strconv.ParseUint(text, 16, 64); err == nil {
				return process
			}
		}
	}
	return 0
}

// admission withholds a leader's requests from raft until this replica has accepted that leader's log history.
type admission struct {
	mu      sync.Mutex
	leaders map[leaderTerm]*lineage.History

	rejected        atomic.Bool      // whether the most recently received history was rejected
	followedHistory *lineage.History // history of the last leader whose request was passed to raft; used only by inbox.loop
}

// leaderTerm identifies a leader by process and term. The term alone is not enough, because a server that was restored
// from a backup can repeat a term.
type leaderTerm struct{ processID, term uint64 }

func (a *admission) get(l leaderTerm) *lineage.History {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.leaders[l]
}

// set records an accepted history, or a rejection if h is nil.
func (a *admission) set(l leaderTerm, h *lineage.History) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.leaders == nil || a.leaders[l] == nil && len(a.leaders) >= maxAdmittedLeaders {
		a.leaders = map[leaderTerm]*lineage.History{} // safe, because an active leader resends its history
	}
	a.leaders[l] = h
	a.rejected.Store(h == nil)
}

// onHistory accepts or rejects the log history that a leader has sent. It does not wait for the disk.
func (g *Group) onHistory(c *inbound, f frame) {
	d := codec.Decoder{Rest: f.body}
	from := leaderTerm{c.processID, d.Uvarint()}
	theirs, err := lineage.Decode(d.Rest)
	if err != nil {
		c.respondError(f, errMalformedFrame)
		return
	}
	ours := g.history()
	accepted := &theirs
	if g.diverged.Load() || !ours.Accepts(theirs) {
		accepted = nil
	}
	g.admission.set(from, accepted)
	c.respond(f, frameOK, codec.AppendUvarints(nil, flagIf(accepted != nil, flagSuccess), g.sessionID, ours.Commit))
}

// isLeaderAdmitted reports whether this replica has accepted the history of a term's leader. Leaders of earlier
// releases cannot send a history and are trusted.
func (g *Group) isLeaderAdmitted(c *inbound, term uint64) bool {
	return !g.diverged.Load() && (c.processID == 0 || g.admission.get(leaderTerm{c.processID, term}) != nil)
}

// admitWrite returns errUnverified unless the sender may change the log. When the leader changes, admitWrite compares
// the histories again, because another leader may have written since the first comparison. An empty replica also takes
// its vote floor from the request's term and commit index.
func (g *Group) admitWrite(c *inbound, term, commit uint64) error {
	from := leaderTerm{c.processID, term}
	h := g.admission.get(from)
	switch {
	case g.diverged.Load(), h == nil && c.processID != 0:
		return errUnverified
	case h != nil && h != g.admission.followedHistory && !g.history().Accepts(*h):
		g.admission.set(from, nil)
		return errUnverified
	}
	g.admission.followedHistory = h
	if term < g.raft.CurrentTerm() { // raft itself rejects a request from an old term
		return nil
	}
	if h != nil {
		commit = max(commit, h.Commit)
	}
	return g.learnFloor(position{term: term, index: commit})
}

// admitCandidate splits a frame body into the vote request and the candidate's history. It reports whether this replica
// accepts that history, so that raft may consider the request.
func (g *Group) admitCandidate(c *inbound, body []byte) (request []byte, ok bool, err error) {
	if c.processID == 0 {
		return body, !g.diverged.Load(), nil
	}
	d := codec.Decoder{Rest: body}
	request = d.Field()
	theirs, err := lineage.Decode(d.Rest)
	if err != nil {
		return nil, false, errMalformedFrame
	}
	ours := g.history()
	if lineage.Forked(ours, theirs) {
		g.logger.Warn("rejecting a candidate with a conflicting history; a majority of replicas must agree on one history", "candidate", c.from.String())
	}
	return request, !g.diverged.Load() && ours.Accepts(theirs), nil
}

// bindToLeader syncs the commit index to disk the first time that it covers an entry of the leader's term, before this
// follower responds. A majority then rejects leaders with a conflicting history, even after a power failure.
func (g *Group) bindToLeader(term, commit uint64) {
	if term <= g.commitFile.syncedTerm.Load() {
		return
	}
	if m, ok := g.log.metaAt(commit); ok && m.term == term {
		g.commitFile.advance(commit, term)
	}
}
