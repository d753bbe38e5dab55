package sim

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"maps"
	"strings"
	"testing"

	"felix.dev/felix/internal/base/hooks"
)

// raftModel checks Raft's invariants against the replicas' events. It sees a violation when it happens, without the
// further faults that it would take to lose a record.
type raftModel map[uint32]*groupModel

type groupModel struct {
	replicas  map[string]*replicaModel // by server ID
	leaders   map[uint64]string        // by term
	commands  map[uint64]command       // by index
	term      uint64                   // of the newest leader
	committed hooks.Position           // the last entry that any replica has applied
}

type command struct {
	term     uint64
	checksum uint32
}

// replicaModel is what a server has promised. Only durable ends when the replica is discarded, because other servers may
// still count on the rest.
type replicaModel struct {
	votes   map[uint64]string // by term
	applied hooks.Position
	durable durableState
}

// durableState is the least that a replica must find on its disk.
type durableState struct {
	term, last, snapshot uint64
	vote                 hooks.Vote
}

func behind(a, b hooks.Position) bool {
	return cmp.Or(cmp.Compare(a.Term, b.Term), cmp.Compare(a.Index, b.Index)) < 0
}

func later(a, b hooks.Position) hooks.Position {
	if behind(a, b) {
		return b
	}
	return a
}

// nodeOf returns the name of a server's broker.
func nodeOf(server string) string {
	node, _, _ := strings.Cut(server, ".")
	return node
}

// forget releases a broker from its promises, because its volume is rolled back.
func (m raftModel) forget(node string) {
	for _, g := range m {
		maps.DeleteFunc(g.replicas, func(server string, _ *replicaModel) bool { return nodeOf(server) == node })
	}
}

// step records an event, and returns an error if it violates an invariant.
func (m raftModel) step(e hooks.RaftEvent) error {
	if m[e.Group] == nil {
		m[e.Group] = &groupModel{replicas: map[string]*replicaModel{}, leaders: map[uint64]string{}, commands: map[uint64]command{}}
	}
	g := m[e.Group]
	if g.replicas[e.Server] == nil {
		g.replicas[e.Server] = &replicaModel{votes: map[uint64]string{}}
	}
	r := g.replicas[e.Server]
	switch d := &r.durable; e.Kind {
	case hooks.Opened:
		return d.check(e)
	case hooks.PreVoted:
		return r.support(e)
	case hooks.Voted:
		return cmp.Or(r.support(e), r.vote(e.Vote))
	case hooks.Elected:
		return cmp.Or(g.elect(e), r.vote(hooks.Vote{Term: e.Term, Candidate: e.Server}))
	case hooks.Appended:
		d.term, d.last = max(d.term, e.Entry.Term), e.Entry.Index
	case hooks.Truncating:
		d.last = min(d.last, e.Entry.Index-1)
	case hooks.Applied:
		r.applied = later(r.applied, e.Entry)
		return g.apply(e)
	case hooks.Installing:
		d.last = min(d.last, e.Snapshot)
	case hooks.Snapshotted:
		d.snapshot = e.Snapshot
	case hooks.Discarding:
		*d = durableState{}
	}
	return nil
}

func (d *durableState) check(opened hooks.RaftEvent) error {
	switch {
	case opened.Term < d.term:
		return fmt.Errorf("restarted in term %d, want at least %d", opened.Term, d.term)
	case d.vote.Term > 0 && opened.Vote.Term <= d.vote.Term && opened.Vote != d.vote:
		return fmt.Errorf("restarted with the vote %+v, want %+v or a later one", opened.Vote, d.vote)
	case opened.Snapshot < d.snapshot:
		return fmt.Errorf("restarted with a snapshot up to entry %d, want at least %d", opened.Snapshot, d.snapshot)
	case opened.Entry.Index < d.last:
		return fmt.Errorf("restarted with a log up to entry %d, want at least %d", opened.Entry.Index, d.last)
	}
	return nil
}

func (r *replicaModel) support(e hooks.RaftEvent) error {
	if behind(e.Entry, r.applied) {
		return fmt.Errorf("granted a %s to %s, whose log ends at %+v, after it applied %+v", e.Kind, e.Vote.Candidate, e.Entry, r.applied)
	}
	return nil
}

func (r *replicaModel) vote(v hooks.Vote) error {
	if earlier, ok := r.votes[v.Term]; ok && earlier != v.Candidate {
		return fmt.Errorf("voted for both %s and %s in term %d", earlier, v.Candidate, v.Term)
	}
	r.votes[v.Term], r.durable.vote, r.durable.term = v.Candidate, v, max(r.durable.term, v.Term)
	return nil
}

func (g *groupModel) elect(e hooks.RaftEvent) error {
	if other, ok := g.leaders[e.Term]; ok {
		return fmt.Errorf("leads term %d, which %s has led", e.Term, other)
	}
	if e.Term > g.term && behind(e.Entry, g.committed) { // delayed votes can still elect the leader of an earlier term
		return fmt.Errorf("leads term %d with a log that ends at %+v, but %+v is committed", e.Term, e.Entry, g.committed)
	}
	g.leaders[e.Term], g.term = e.Server, max(g.term, e.Term)
	return nil
}

func (g *groupModel) apply(e hooks.RaftEvent) error {
	got := command{e.Entry.Term, crc32.ChecksumIEEE(e.Data)}
	if want, ok := g.commands[e.Entry.Index]; ok && got != want {
		return fmt.Errorf("applied %+v as entry %d, want %+v", got, e.Entry.Index, want)
	}
	g.commands[e.Entry.Index], g.committed = got, later(g.committed, e.Entry)
	return nil
}

func TestRaftModelReportsViolations(t *testing.T) {
	type events = []hooks.RaftEvent
	entry, forA := hooks.Position{Term: 2, Index: 5}, hooks.Vote{Term: 2, Candidate: "a"}
	voted, discarded := hooks.RaftEvent{Kind: hooks.Voted, Vote: forA}, hooks.RaftEvent{Kind: hooks.Discarding}
	applied, restarted := hooks.RaftEvent{Kind: hooks.Applied, Entry: entry}, hooks.RaftEvent{Kind: hooks.Opened, Term: 2}
	for want, history := range map[string]events{
		"restarted in term 0":       {voted, {Kind: hooks.Opened, Vote: forA}},
		"restarted with the vote":   {voted, restarted},
		"restarted with a snapshot": {{Kind: hooks.Snapshotted, Snapshot: 3}, restarted},
		"restarted with a log":      {{Kind: hooks.Appended, Entry: entry}, {Kind: hooks.Truncating, Entry: entry}, restarted},
		"voted for both":            {voted, voted, discarded, restarted, {Kind: hooks.Elected, Term: 2}},
		"granted a pre-vote":        {applied, discarded, {Kind: hooks.PreVoted, Vote: forA}},
		"which a has led":           {{Kind: hooks.Elected, Server: "a", Term: 2}, {Kind: hooks.Elected, Server: "b", Term: 2}},
		"is committed":              {applied, {Kind: hooks.Elected, Server: "b", Term: 3}},
		"as entry 5":                {applied, applied, {Kind: hooks.Applied, Server: "b", Entry: entry, Data: []byte("x")}},
	} {
		m := raftModel{}
		for i, e := range history {
			if err, last := m.step(e), i == len(history)-1; last != (err != nil) || last && !strings.Contains(err.Error(), want) {
				t.Errorf("event %d of %+v: got %v, want %q from the last event only", i, history, err, want)
			}
		}
	}
}
