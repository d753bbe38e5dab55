package quorum

import (
	"bytes"
	"errors"
	"testing"

	"github.com/hashicorp/raft"

	"felix.dev/felix/internal/testkit"
)

// A goroutine can pause at any point while it builds a request, and then read the commit index, entries or snapshot of a
// later leader. A follower that is still in the old term would accept that request.
func TestDeposedLeaderSendsNoRequestOfItsOldTerm(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, disableFailover)
		leader := c.put("before")
		c.settled()
		g, state := leader.group, leader.group.State()
		follower := c.others(leader)[0].self().String()
		id, addr := raft.ServerID(follower), raft.ServerAddress(follower)
		l, err := g.trans.link(addr)
		testkit.Must(t, err)
		p, err := g.trans.AppendEntriesPipeline(id, addr)
		testkit.Must(t, err)
		defer p.Close()
		request := func() *raft.AppendEntriesRequest {
			return &raft.AppendEntriesRequest{
				RPCHeader: rpcHeader(g.trans.self), Term: state.Term,
				PrevLogEntry: state.Last, PrevLogTerm: state.Term, LeaderCommitIndex: state.Last,
			}
		}
		testkit.Must(t, g.AdvanceTerm(t.Context(), state.Term+1))

		for name, send := range map[string]func() error{
			"send-ahead or commit announcement": func() error {
				_, err := g.trans.sendEntries(l, id, request())
				return err
			},
			"single request": func() error {
				return g.trans.AppendEntries(id, addr, request(), new(raft.AppendEntriesResponse))
			},
			"pipeline": func() error {
				_, err := p.AppendEntries(request(), new(raft.AppendEntriesResponse))
				return err
			},
			"snapshot": func() error {
				args := &raft.InstallSnapshotRequest{
					SnapshotVersion: raft.SnapshotVersionMax, Term: state.Term, LastLogIndex: 1, LastLogTerm: 1,
					Configuration: raft.EncodeConfiguration(g.raft.GetConfiguration().Configuration()),
				}
				return g.trans.InstallSnapshot(id, addr, args, new(raft.InstallSnapshotResponse), bytes.NewReader(nil))
			},
		} {
			if err := send(); !errors.Is(err, ErrNotLeader) {
				t.Errorf("%s: got %v, want ErrNotLeader", name, err)
			}
		}
	})
}
