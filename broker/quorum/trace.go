package quorum

import (
	"github.com/hashicorp/raft"

	"felix.dev/felix/internal/base/hooks"
)

// trace reports a group's event to the simulation that runs this node, if there is one.
func (n *Node) trace(group uint32, e hooks.RaftEvent) {
	if observe := n.cfg.Observe; observe != nil {
		e.Server, e.Group = n.self, group
		observe(e)
	}
}

func (p position) traced() hooks.Position {
	return hooks.Position{Term: p.term, Index: p.index}
}

// traceOpened reports the state that was read from disk.
func (g *Group) traceOpened() {
	// The only error is a missing value, which is reported as zero.
	term, _ := g.stable.GetUint64([]byte(keyTerm))
	voteTerm, _ := g.stable.GetUint64([]byte(keyVoteTerm))
	candidate, _ := g.stable.Get([]byte(keyVotedFor))
	g.n.trace(g.id, hooks.RaftEvent{
		Kind: hooks.Opened, Term: term, Vote: hooks.Vote{Term: voteTerm, Candidate: string(candidate)},
		Entry: g.log.position().traced(), Snapshot: g.log.snapshotIndex(),
	})
}

// traceBallot reports the response to a request if it grants the vote, and returns the response.
func (g *Group) traceBallot(kind hooks.RaftKind, request *raft.RequestVoteRequest, b ballot) ballot {
	if b.granted {
		g.n.trace(g.id, hooks.RaftEvent{
			Kind: kind, Vote: hooks.Vote{Term: request.Term, Candidate: string(request.Addr)},
			Entry: hooks.Position{Term: request.LastLogTerm, Index: request.LastLogIndex},
		})
	}
	return b
}

func (g *Group) traceElected(term uint64) {
	g.n.trace(g.id, hooks.RaftEvent{Kind: hooks.Elected, Term: term, Entry: g.log.position().traced()})
}

func (g *Group) traceAppended(last *raft.Log) {
	g.n.trace(g.id, hooks.RaftEvent{Kind: hooks.Appended, Entry: hooks.Position{Term: last.Term, Index: last.Index}})
}

func (g *Group) traceTruncating(from uint64) {
	g.n.trace(g.id, hooks.RaftEvent{Kind: hooks.Truncating, Entry: hooks.Position{Index: from}})
}

func (g *Group) traceApplied(l *raft.Log, data []byte) {
	g.n.trace(g.id, hooks.RaftEvent{Kind: hooks.Applied, Entry: hooks.Position{Term: l.Term, Index: l.Index}, Data: data})
}

func (g *Group) traceInstalling(index uint64) {
	g.n.trace(g.id, hooks.RaftEvent{Kind: hooks.Installing, Snapshot: index})
}

func (g *Group) traceSnapshotted(index uint64) {
	g.n.trace(g.id, hooks.RaftEvent{Kind: hooks.Snapshotted, Snapshot: index})
}

func (n *Node) traceDiscarding(group uint32) {
	n.trace(group, hooks.RaftEvent{Kind: hooks.Discarding})
}
