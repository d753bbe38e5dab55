package quorum

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// progress tracks each follower's replication progress on the leader, which raft does not expose.
type progress struct {
	mu        sync.Mutex
	followers map[raft.ServerID]follower
}

type follower struct {
	term        uint64 // the leader term to which the other fields apply
	match       uint64
	sentCommit  uint64    // highest commit index sent to the follower
	lastContact time.Time // when the follower last acknowledged an append

	lastHeartbeat time.Time // when raft last received the follower's response to a heartbeat

	sessionID     uint64    // the follower's Group.sessionID; 0 before a history check
	lastConfirmAt time.Time // when confirmDivergence was last started for this follower
	diverged      bool
}

func (p *progress) recordMatch(id raft.ServerID, term, match uint64) {
	p.update(id, term, func(f *follower) { f.match, f.lastContact = max(f.match, match), time.Now() })
}

func (p *progress) recordHeartbeat(id raft.ServerID, term uint64) {
	p.update(id, term, func(f *follower) { f.lastHeartbeat = time.Now() })
}

func (p *progress) recordSentCommit(id raft.ServerID, term, commit uint64) {
	p.update(id, term, func(f *follower) { f.sentCommit = max(f.sentCommit, commit) })
}

// resetSentCommit records that the follower may not have received the commit index.
func (p *progress) resetSentCommit(id raft.ServerID, term uint64) {
	p.update(id, term, func(f *follower) { f.sentCommit = 0 })
}

func (p *progress) update(id raft.ServerID, term uint64, change func(*follower)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f := p.followers[id]
	if f.term > term {
		return
	}
	if f.term < term {
		f = follower{term: term}
	}
	change(&f)
	p.followers[id] = f
}

// lookup returns a follower's progress, if any was recorded in the term.
func (p *progress) lookup(id raft.ServerID, term uint64) (follower, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f, ok := p.followers[id]
	return f, ok && f.term == term
}

// retain discards the progress of servers that are not in the configuration.
func (p *progress) retain(c raft.Configuration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for id := range p.followers {
		found := false
		for _, s := range c.Servers {
			found = found || s.ID == id
		}
		if !found {
			delete(p.followers, id)
		}
	}
}
