package quorum

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit"
)

func TestMayElect(t *testing.T) {
	floor := &position{term: 5, index: 100}
	for _, tc := range []struct {
		name           string
		floor          *position
		own, candidate position
		want           bool
	}{
		{"a blank replica", nil, position{}, position{9, 900}, false},
		{"a log without a floor", nil, position{2, 3}, position{2, 3}, true},
		{"a candidate at the floor", floor, position{}, position{5, 100}, true},
		{"a candidate one entry short", floor, position{5, 50}, position{5, 99}, false},
		{"a longer log of an earlier term", floor, position{2, 3}, position{4, 200}, false},
		{"a candidate of a later term", floor, position{2, 3}, position{6, 90}, true},
		{"a replica that has caught up leaves the decision to raft", floor, position{5, 100}, position{2, 3}, true},
		{"a floor without a term", &position{index: 100}, position{2, 3}, position{9, 99}, false},
	} {
		if got := mayElect(tc.floor, tc.own, tc.candidate); got != tc.want {
			t.Errorf("%s: got %v", tc.name, got)
		}
	}
}

// replace moves a group from one voter to a new server, and returns that server.
func (c *cluster) replace(leader, old *host) *host {
	added := c.add()
	added.start()
	added.join(nil)
	c.change("add a learner", func(g *Group) error { return g.AddLearner(c.t.Context(), added.self()) }, leader)
	c.change("promote it", func(g *Group) error { return g.Promote(c.t.Context(), added.self()) }, leader)
	c.change("remove a voter", func(g *Group) error { return g.Remove(c.t.Context(), old.self()) }, leader)
	return added
}

// recreate deletes a server's replica and opens an empty one.
func (h *host) recreate() {
	testkit.Must(h.c.t, h.group.Close(h.c.t.Context()))
	testkit.Must(h.c.t, h.node.Remove(1))
	h.join(nil)
}

// outdatedVoter returns a group that has moved from old to added while stale was stopped.
func outdatedVoter(t *testing.T) (c *cluster, leader, stale, old, added *host) {
	c = newCluster(t, 3, nil)
	leader = c.put("before")
	c.settled()
	stale, old = c.others(leader)[0], c.others(leader)[1]
	stale.stop()
	added = c.replace(leader, old)
	c.put("after", leader)
	return c, leader, stale, old, added
}

func (c *cluster) requireNoLeader(hosts ...*host) {
	c.t.Helper()
	for range 300 {
		time.Sleep(100 * time.Millisecond)
		for _, h := range hosts {
			if h.group.State().Leading {
				c.t.Fatalf("%s was elected:\n%s", h.name, c)
			}
		}
	}
}

func TestRecreatedReplicaDoesNotElectAStaleVoter(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, leader, stale, old, added := outdatedVoter(t)
		leader.kill()
		added.kill()
		old.recreate()
		stale.restart()
		c.requireNoLeader(stale, old)
		added.restart()
		awaitApplied(stale, "after")
	})
}

func TestPartlyRefilledReplicaDoesNotElectAStaleVoter(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, leader, stale, old, added := outdatedVoter(t)
		old.recreate()
		failLogWrites(old)
		c.change("add a learner", func(g *Group) error { return g.AddLearner(t.Context(), old.self()) }, leader)
		testkit.Eventually(t, "the floor is stored", func() bool { return old.group.floor.Load() != nil })
		leader.kill()
		added.kill()
		old.disk.Heal()
		old.stop()
		old.restart()
		// The leader delivered only the first entry, whose configuration has old as a voter.
		var first raft.Log
		stale.restart()
		testkit.Must(t, stale.group.log.GetLog(1, &first))
		testkit.Must(t, old.group.log.StoreLog(&first))
		old.stop()
		old.restart()
		if !old.group.State().Voter {
			t.Fatal("the partial log does not make its server a voter")
		}
		c.requireNoLeader(stale, old)
	})
}

func TestOutdatedVoterElectsANewMember(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, leader, stale, old, added := outdatedVoter(t)
		leader.kill()
		old.kill()
		stale.restart()
		began := time.Now()
		c.leader(added)
		testkit.TimeLimit(t, "the election", time.Since(began), 3*time.Second)
		awaitApplied(stale, "after")
	})
}

func TestRebuildingReplicaElectsOnlyACompleteLog(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, leader, stale, old, added := outdatedVoter(t)
		s := leader.group.State()
		leader.kill()
		added.kill()
		old.recreate()
		old.stop()
		r := divergenceRecord{Version: divergenceVersion, RebuildTo: s.Commit, RebuildTerm: s.Term, Saved: true, Cleared: true}
		old.restart()
		testkit.Must(t, old.group.stable.SetUint64([]byte(keyTerm), s.Term))
		old.stop()
		testkit.Must(t, r.write(old.disk, "/data/quorum/g1"))
		old.restart()
		stale.restart()
		c.requireNoLeader(stale, old)
		added.restart()
		b, err := added.group.trans.sendVoteRequest(framePreVote, old.group.trans.LocalAddr(), encodeVote(s.Term+10, s.Last, s.Term, false))
		if err != nil || !b.granted {
			t.Errorf("pre-vote for a complete log: %+v, %v", b, err)
		}
	})
}

func TestEmptyReplicaRejectsADeposedLeader(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		leader, added := c.put("before"), c.add()
		minTerm := leader.group.State().Term + 5
		added.start()
		added.machine = c.machines.machine(added.self())
		var err error
		added.group, err = added.node.Open(t.Context(), 1, GroupConfig{Machine: added.machine, MinTerm: minTerm})
		testkit.Must(t, err)
		c.change("add a learner", func(g *Group) error { return g.AddLearner(t.Context(), added.self()) }, leader)
		awaitApplied(added, "before")
		if floor := added.group.floor.Load(); floor.term < minTerm {
			t.Errorf("the floor %+v came from a leader before term %d", floor, minTerm)
		}
	})
}

func TestVoteOfAnEmptyEarlierReleaseIsNotCounted(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		_, leader, _, old, added := outdatedVoter(t)
		old.recreate()
		old.group.floor.Store(&position{}) // it then votes like an earlier release
		term := leader.group.State().Term + 1
		for voter, want := range map[*host]bool{old: false, added: true} {
			b, err := leader.group.trans.discountEmptyVoter(ballot{term: term, granted: true}, voter.group.trans.LocalAddr(), term)
			if err != nil || b.granted != want {
				t.Errorf("vote of %s: %+v, %v", voter.name, b, err)
			}
		}
	})
}

func TestFormerLeaderVotesAfterInstallingASnapshot(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, old := installOverConflict(t)
		leader := c.leader(c.others(old)...)
		leader.kill()
		old.disk.Heal()
		if !old.group.log.hasDeleted() {
			t.Fatal("the former leader has no deleted entries beyond the snapshot")
		}
		c.put("after", c.others(leader)...)
	})
}

func TestOneVoterCanBootstrapAGroup(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := prepare(t, 3, nil)
		for i, h := range c.hosts {
			h.start()
			h.join(map[bool][]Server{true: c.initialVoters}[i == 0])
		}
		c.put("first")
		c.settled()
	})
}

func TestInterruptedVoteStillComparesLogs(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		leader := c.put("before")
		c.settled()
		voter, s := c.others(leader)[0], leader.group.State()
		// The term of the next vote was stored, but the candidate is still the previous one.
		testkit.Must(t, voter.group.stable.Set([]byte(keyVotedFor), []byte(leader.self().String())))
		testkit.Must(t, voter.group.stable.SetUint64([]byte(keyVoteTerm), s.Term+1))
		b, err := leader.group.trans.sendVoteRequest(frameVote, voter.group.trans.LocalAddr(), encodeVote(s.Term+1, s.Last-1, s.Term, true))
		if err != nil || b.granted {
			t.Errorf("vote for a shorter log: %+v, %v", b, err)
		}
	})
}

// Raft does not retry a vote, and no further term need follow.
func TestRecoversFromAFailedVoteWrite(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		leader := c.put("before")
		c.settled()
		voter := c.others(leader)[0]
		voter.disk.Inject(faultfs.Fault{Op: faultfs.OpWrite, Name: func(name string) bool { return strings.Contains(name, stableFile) }, Times: -1})
		if err := voter.group.stable.SetUint64([]byte(keyVoteTerm), leader.group.State().Term+1); err == nil {
			t.Fatal("the vote was stored")
		}
		time.Sleep(2 * muteDuration)
		if voter.group.watchdog.stuck() == nil {
			t.Error("the failure is not reported while it lasts")
		}
		voter.disk.Heal()
		time.Sleep(2 * retryDelay)
		if stuck := voter.group.watchdog.stuck(); stuck != nil {
			t.Errorf("after the disk has recovered: %v", stuck)
		}
	})
}

func TestLeaderFailsDuringARemoval(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 4, nil)
		leader := c.put("before")
		c.settled()
		removed := c.others(leader)[0]
		for _, h := range c.others(leader, removed) {
			c.nw.Cut(leader.name, h.name)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if err := leader.group.Remove(ctx, removed.self()); err == nil {
			t.Fatal("the removal was committed without a majority")
		}
		leader.kill()
		c.put("after", c.others(leader)...)
	})
}

// raft lets a candidate record a leader without stepping down, and rejects pre-votes while it has one.
func TestCandidateForgetsLeaderBeforeVoting(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, leader, candidate := newManualCluster(t)
		other, r := c.hosts[2].group, candidate.group.raft
		deliver := func(command any) {
			done := make(chan raft.RPCResponse, 1)
			candidate.group.trans.incoming <- raft.RPC{Command: command, RespChan: done}
			<-done
		}
		c.nw.Isolate(candidate.name)
		term := r.CurrentTerm() + 1
		deliver(&raft.TimeoutNowRequest{RPCHeader: rpcHeader(leader.group.trans.self)})
		testkit.Eventually(t, "the election", func() bool { return r.CurrentTerm() == term })
		deliver(&raft.AppendEntriesRequest{RPCHeader: rpcHeader(leader.group.trans.self), Term: term})
		if _, id := r.LeaderWithID(); r.State() != raft.Candidate || id == "" {
			t.Fatalf("want a candidate with a leader, got %v with %q", r.State(), id)
		}
		time.Sleep(time.Minute) // its vote requests fail
		c.nw.Rejoin(candidate.name)

		last := other.log.position()
		request := &raft.RequestPreVoteRequest{Term: term + 1, LastLogIndex: last.index, LastLogTerm: last.term}
		var response raft.RequestPreVoteResponse
		testkit.Eventually(t, "a response", func() bool {
			return other.trans.RequestPreVote("", raft.ServerAddress(candidate.group.trans.self), request, &response) == nil
		})
		if !response.Granted {
			t.Error("the pre-vote was rejected")
		}
	})
}

// A learner whose partial log makes it the only voter raises its term for as long as the leader is down.
func TestLeaderAdoptsTheTermOfALearner(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		old := c.put("before")
		var first raft.Log
		testkit.Must(t, old.group.log.GetLog(1, &first))
		added := c.replace(old, old)
		c.put("moved", added)
		old.recreate()
		failLogWrites(old)
		c.change("add it again", func(g *Group) error { return g.AddLearner(t.Context(), old.self()) }, added)
		testkit.Eventually(t, "the floor is stored", func() bool { return old.group.floor.Load() != nil })
		added.stop()
		old.disk.Heal()
		old.stop()
		old.restart()
		testkit.Must(t, old.group.log.StoreLog(&first))
		old.stop()
		old.restart()
		testkit.Eventually(t, "the learner raises its term", func() bool { return old.group.State().Term > 50 })
		added.restart()
		awaitApplied(old, "moved")
		c.put("after", added)
		c.settled()
	})
}
