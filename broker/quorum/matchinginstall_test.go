package quorum

import (
	"bytes"
	"testing"

	"github.com/hashicorp/raft"

	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit"
)

// A leader that has backed up after failed writes can offer a snapshot that ends in the middle of the follower's log.
// The leader may have counted the follower's later entries towards a commit.
func TestSnapshotWithinLogKeepsAcknowledgedEntries(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, disableFailover)
		leader := c.put("before")
		c.settled()
		g, state := leader.group, leader.group.State()
		follower := c.others(leader)[0]
		id, addr := raft.ServerID(follower.self().String()), raft.ServerAddress(follower.self().String())

		// The leader's own write is held, so the follower stores both entries without learning of a commit.
		entered, release := leader.disk.Hold(faultfs.OpWrite, inWAL)
		defer release()
		g.Propose([]byte("first"))
		<-entered
		var appended raft.AppendEntriesResponse
		testkit.Must(t, g.trans.AppendEntries(id, addr, &raft.AppendEntriesRequest{
			Term: state.Term, PrevLogEntry: state.Last, PrevLogTerm: state.Term, LeaderCommitIndex: state.Last,
			Entries: []*raft.Log{
				{Index: state.Last + 1, Term: state.Term, Data: []byte("first")},
				{Index: state.Last + 2, Term: state.Term, Data: []byte("second")},
			},
		}, &appended))
		if !appended.Success {
			t.Fatal("the follower rejected the entries")
		}

		data := []byte("{}")
		var installed raft.InstallSnapshotResponse
		testkit.Must(t, g.trans.InstallSnapshot(id, addr, &raft.InstallSnapshotRequest{
			SnapshotVersion: raft.SnapshotVersionMax, Term: state.Term, LastLogIndex: state.Last + 1, LastLogTerm: state.Term,
			Configuration: raft.EncodeConfiguration(g.raft.GetConfiguration().Configuration()), ConfigurationIndex: 1,
			Size: int64(len(data)),
		}, &installed, bytes.NewReader(data)))
		if !installed.Success {
			t.Error("the follower rejected the snapshot")
		}
		if _, err := follower.group.log.load(state.Last+2, state.Term); err != nil {
			t.Fatalf("the follower lost an entry that it had acknowledged: %v", err)
		}
		awaitApplied(follower, "first")
	})
}

// Promotions and leadership transfers use a follower's progress to decide whether it has caught up.
func TestRejectedSnapshotIsNotProgress(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, disableFailover)
		leader := c.put("before")
		c.settled()
		g, state := leader.group, leader.group.State()
		follower := c.others(leader)[0]
		id := raft.ServerID(follower.self().String())
		l, err := g.trans.link(raft.ServerAddress(id))
		testkit.Must(t, err)

		// The follower enters a later term, of which the leader has not learned yet.
		responses := make(chan raft.RPCResponse, 1)
		follower.group.trans.incoming <- raft.RPC{RespChan: responses, Command: &raft.AppendEntriesRequest{
			RPCHeader: rpcHeader([]byte(c.others(leader)[1].self().String())), Term: state.Term + 1,
		}}
		testkit.Must(t, (<-responses).Error)

		data := []byte("{}")
		var installed raft.InstallSnapshotResponse
		testkit.Must(t, g.trans.sendInstall(l, id, &raft.InstallSnapshotRequest{
			SnapshotVersion: raft.SnapshotVersionMax, Term: state.Term, LastLogIndex: state.Last + 100, LastLogTerm: state.Term,
			Configuration: raft.EncodeConfiguration(g.raft.GetConfiguration().Configuration()), ConfigurationIndex: 1,
			Size: int64(len(data)),
		}, &installed, data))
		if installed.Success {
			t.Fatal("the follower accepted a snapshot of an earlier term")
		}
		if f, ok := g.trans.progress.lookup(id, state.Term); !ok || f.match > state.Last {
			t.Errorf("the follower's progress is %+v, want at most index %d in term %d", f, state.Last, state.Term)
		}
	})
}
