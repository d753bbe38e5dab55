package quorum

import (
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"felix.dev/felix/internal/testkit"
)

// leaderTerms is the leader's log in the rewrite tests. leaderTerms[i] is the term of entry i.
var leaderTerms = []uint64{0, 2, 2, 4, 4, 6}

const (
	leaderLast    = 5
	requestTerm   = 7
	divergentTerm = 5 // no entry of the leader has it
)

// followerLog is a follower's state. Its entries equal the leader's up to match, and have divergentTerm after it.
type followerLog struct {
	snapshot    uint64
	first, last uint64 // the log is empty if first > last
	match       uint64
	deletedFrom uint64 // entries from this index on were deleted after raft cached the last one; last+1 if none
}

// term returns the term of an entry that the follower has, or 0.
func (f followerLog) term(index uint64) uint64 {
	switch {
	case index <= f.snapshot:
		return leaderTerms[index]
	case index > f.last || index >= f.deletedFrom:
		return 0
	}
	return f.storedTerm(index)
}

func (f followerLog) storedTerm(index uint64) uint64 {
	if index <= f.match {
		return leaderTerms[index]
	}
	return divergentTerm
}

func allFollowerLogs() (all []followerLog) {
	for snapshot := range uint64(leaderLast + 1) {
		for last := range uint64(leaderLast + 1) {
			for first := uint64(1); first <= min(snapshot, last)+1; first++ {
				for match := range last + 1 {
					if match < snapshot { // an install has replaced the whole log
						all = append(all, followerLog{snapshot, first, last, match, first})
						continue
					}
					for deleted := snapshot + 1; deleted <= last+1; deleted++ {
						all = append(all, followerLog{snapshot, first, last, match, deleted})
					}
				}
			}
		}
	}
	return all
}

func leaderRequest(prev, last, commit uint64) raft.AppendEntriesRequest {
	a := raft.AppendEntriesRequest{
		RPCHeader: rpcHeader([]byte("leader")), Term: requestTerm,
		PrevLogEntry: prev, PrevLogTerm: leaderTerms[prev], LeaderCommitIndex: commit,
	}
	for i := prev + 1; i <= last; i++ {
		a.Entries = append(a.Entries, &raft.Log{Index: i, Term: leaderTerms[i], Type: raft.LogNoop})
	}
	return a
}

// bareFollower is the library with in-memory stores, and the transport's channel of incoming requests.
type bareFollower struct {
	raft.Transport

	incoming chan raft.RPC
}

func (f bareFollower) Consumer() <-chan raft.RPC { return f.incoming }

type discardFSM struct{}

func (discardFSM) Apply(*raft.Log) any                 { return nil }
func (discardFSM) Snapshot() (raft.FSMSnapshot, error) { return nil, ErrClosed }
func (discardFSM) Restore(io.ReadCloser) error         { return nil }

// deliver rewrites a request and passes it to a new instance of the library in the state f. It returns whether the request
// was accepted, the commit index, and the terms of the entries after the snapshot.
func (f followerLog) deliver(t *testing.T, a raft.AppendEntriesRequest) (accepted bool, commit uint64, terms [leaderLast + 1]uint64) {
	t.Helper()
	logs, snaps := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
	_, inmem := raft.NewInmemTransport("follower")
	trans := bareFollower{Transport: inmem, incoming: make(chan raft.RPC)}
	for i := f.first; i <= f.last; i++ {
		testkit.Must(t, logs.StoreLog(&raft.Log{Index: i, Term: f.storedTerm(i), Type: raft.LogNoop}))
	}
	if f.snapshot > 0 {
		sink, err := snaps.Create(raft.SnapshotVersionMax, f.snapshot, leaderTerms[f.snapshot], raft.Configuration{}, 0, trans)
		testkit.Must(t, err)
		testkit.Must(t, sink.Close())
	}
	c := raft.DefaultConfig()
	c.LocalID, c.Logger, c.NoSnapshotRestoreOnStart = "follower", hclog.NewNullLogger(), true
	c.HeartbeatTimeout, c.ElectionTimeout = time.Hour, time.Hour
	r, err := raft.NewRaft(c, discardFSM{}, logs, logs, snaps, trans)
	testkit.Must(t, err)
	defer func() { testkit.Must(t, r.Shutdown().Error()) }()
	for i := f.deletedFrom; i <= f.last; i++ { // as logStore presents deleted entries
		testkit.Must(t, logs.StoreLog(&raft.Log{Index: i, Type: raft.LogNoop}))
	}

	answers := make(chan raft.RPCResponse, 1)
	trans.incoming <- raft.RPC{RespChan: answers, Command: new(rewriteAppend(a, logView{
		snapshotIndex: f.snapshot, snapshotTerm: leaderTerms[f.snapshot],
		prevDeleted: a.PrevLogEntry >= f.deletedFrom && a.PrevLogEntry <= f.last,
	}))}
	answer := <-answers
	testkit.Must(t, answer.Error)
	for i := f.snapshot + 1; i <= leaderLast; i++ {
		if l := new(raft.Log); logs.GetLog(i, l) == nil {
			terms[i] = l.Term
		}
	}
	response, ok := answer.Response.(*raft.AppendEntriesResponse)
	return ok && response.Success, r.CommitIndex(), terms
}

// expect returns the outcome that figure 2 of the Raft paper specifies.
func (f followerLog) expect(a raft.AppendEntriesRequest) (accepted bool, commit uint64, terms [leaderLast + 1]uint64) {
	for i := f.snapshot + 1; i <= leaderLast; i++ {
		terms[i] = f.term(i)
	}
	if f.term(a.PrevLogEntry) != a.PrevLogTerm {
		return false, 0, terms
	}
	for _, e := range a.Entries {
		if e.Index > f.snapshot && terms[e.Index] != e.Term {
			clear(terms[e.Index:])
			terms[e.Index] = e.Term
		}
	}
	return true, min(a.LeaderCommitIndex, a.PrevLogEntry+uint64(len(a.Entries))), terms
}

func TestRewrittenRequestsFollowRaftPaper(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, f := range allFollowerLogs() {
		for prev := range uint64(leaderLast + 1) {
			for last := prev; last <= leaderLast; last++ {
				for _, leaderCommit := range slices.Compact([]uint64{0, prev, last, leaderLast}) {
					a := leaderRequest(prev, last, leaderCommit)
					if got, want := fmt.Sprint(f.deliver(t, a)), fmt.Sprint(f.expect(a)); got != want {
						t.Fatalf("follower %+v, entries after %d up to %d, commit %d: accepted, commit and terms are %s, want %s",
							f, prev, last, leaderCommit, got, want)
					}
				}
			}
		}
	}
}

// A leader of an earlier release presents no history, so the request itself is the only evidence of divergence.
func TestRequestThatContradictsSnapshotIsRejected(t *testing.T) {
	t.Parallel()
	for _, f := range allFollowerLogs() {
		for prev := uint64(0); f.snapshot > 0 && prev <= f.snapshot; prev++ {
			a := leaderRequest(prev, leaderLast, leaderLast)
			if prev == f.snapshot {
				a.PrevLogTerm = divergentTerm
			} else {
				a.Entries[f.snapshot-prev-1].Term = divergentTerm
			}
			if accepted, commit, _ := f.deliver(t, a); accepted || commit != 0 {
				t.Fatalf("follower %+v, entries after %d: accepted %v, commit %d", f, prev, accepted, commit)
			}
		}
	}
}

func TestLogViewReportsDeletedEntries(t *testing.T) {
	s, _ := testLog(t, 2)
	testkit.Must(t, store(t, s, 1, 3, 6))
	testkit.Must(t, s.DeleteRange(5, 6))
	for prev := range uint64(9) {
		want := logView{snapshotIndex: 2, snapshotTerm: 1, prevDeleted: prev == 5 || prev == 6}
		if got := s.view(prev); got != want {
			t.Errorf("view(%d) = %+v, want %+v", prev, got, want)
		}
	}
}
