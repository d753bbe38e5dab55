package quorum

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"felix.dev/felix/broker/peer"
	"felix.dev/felix/broker/peer/faultnet"
	"felix.dev/felix/internal/testkit"
)

// A server that returns from isolation does not depose the leader.
func TestIsolatedNodeReturns(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		leader := c.put("before")
		away := c.others(leader)[0]
		term := leader.group.State().Term
		c.nw.Isolate(away.name)
		testkit.Eventually(t, "it to miss its leader", func() bool { return !away.group.State().LeaderKnown })
		// Meanwhile it loses one pre-vote after another, without increasing its term.
		for i := range 40 {
			c.put(fmt.Sprint("while away ", i), leader, c.others(leader, away)[0])
			time.Sleep(50 * time.Millisecond)
		}
		c.nw.Rejoin(away.name)
		c.settled()
		if s := leader.group.State(); !s.Leading || s.Term != term || away.group.State().Term != term {
			t.Errorf("leader is %+v, was in term %d; the one that was away: %+v", s, term, away.group.State())
		}
	})
}

// A member that was removed while it was unreachable cannot disrupt the group.
func TestRemovedNodeReturns(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		gone := c.others(c.put("before"))[0]
		c.nw.Isolate(gone.name)
		c.change("remove it", func(g *Group) error { return g.Remove(t.Context(), gone.self()) }, c.others(gone)...)
		leader := c.leader(c.others(gone)...)
		term := leader.group.State().Term
		testkit.Eventually(t, "it to miss its leader", func() bool { return !gone.group.State().LeaderKnown })
		if got := gone.group.State().Term; got > term {
			t.Errorf("it raised the term to %d all by itself", got)
		}
		c.nw.Rejoin(gone.name)
		for i := range 20 {
			c.put(fmt.Sprint("after ", i), leader, c.others(leader, gone)[0])
			time.Sleep(50 * time.Millisecond)
		}
		if s := leader.group.State(); !s.Leading || s.Term != term {
			t.Errorf("leader is %+v, was in term %d", s, term)
		}
	})
}

// A learner leads neither after a transfer nor by starting an election.
func TestLearnerNeverLeads(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.put("before")
		learner := c.add()
		learner.start()
		learner.join(nil)
		c.change("add a learner", func(g *Group) error { return g.AddLearner(t.Context(), learner.self()) })
		c.put("with a learner")
		c.settled()
		for range 3 {
			leader := c.leader()
			if err := leader.group.Transfer(t.Context(), learner.self()); !errors.Is(err, ErrNotVoter) {
				t.Errorf("transfer to a learner: %v, want ErrNotVoter", err)
			}
			// Another implementation's leader might send TimeoutNow regardless.
			err := leader.group.trans.TimeoutNow(raft.ServerID(learner.self().String()), raft.ServerAddress(learner.self().String()),
				&raft.TimeoutNowRequest{}, &raft.TimeoutNowResponse{})
			if err == nil {
				t.Error("a learner takes an order to stand for election")
			}
			if err := leader.group.Transfer(t.Context(), Server{}); err != nil {
				t.Logf("transfer: %v", err)
			}
			c.put("after a transfer")
		}
		leader := c.put("last")
		c.settled()
		term := leader.group.State().Term
		testkit.Eventually(t, "the learner to know the term", func() bool { return learner.group.State().Term == term })
		c.nw.Isolate(learner.name)
		testkit.Eventually(t, "it to miss its leader", func() bool { return !learner.group.State().LeaderKnown })
		time.Sleep(3 * time.Second) // long enough for several election timeouts
		if s := learner.group.State(); s.Term != term || s.Leading || s.Voter {
			t.Errorf("the learner is %+v, the term was %d", s, term)
		}
		c.nw.Rejoin(learner.name)
		c.settled()
		if s := leader.group.State(); !s.Leading || s.Term != term {
			t.Errorf("leader is %+v, was in term %d", s, term)
		}
		if len(learner.machine.changes) != 0 {
			t.Errorf("a learner was told %+v", learner.machine.changes)
		}
	})
}

// A closing leader transfers the leadership, so the others need not wait for a timeout.
func TestCloseTransfersLeadership(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		leader := c.put("before")
		c.settled()
		term := leader.group.State().Term
		machine := leader.machine
		if err := leader.group.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		rest := c.others(leader)
		if !slices.ContainsFunc(rest, func(h *host) bool { return h.group.State().Term > term }) {
			t.Errorf("nobody had stood for election when Close returned: %s", c)
		}
		c.put("after", rest...)
		machine.mu.Lock()
		defer machine.mu.Unlock()
		if n := len(machine.changes); n == 0 || machine.changes[n-1].Leading {
			t.Errorf("the machine's owner was told %+v", machine.changes)
		}
	})
}

// Transfer moves the leadership to the requested server.
func TestTransfer(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		for _, to := range c.hosts {
			testkit.Eventually(t, "leadership to move", func() bool {
				leader := c.put("before")
				if leader == to {
					return true
				}
				err := leader.group.Transfer(t.Context(), to.self())
				return err == nil && c.leader() == to
			})
		}
		follower := c.others(c.leader())[0]
		if err := follower.group.Transfer(t.Context(), Server{}); !errors.Is(err, ErrNotLeader) {
			t.Errorf("transfer by a follower: %v", err)
		}
		if err := c.leader().group.Transfer(t.Context(), Server{Node: "x", Instance: "y"}); !errors.Is(err, ErrNotMember) {
			t.Errorf("transfer to a stranger: %v", err)
		}
	})
}

// BenchmarkFailover measures the milliseconds from a leader's crash to the next applied entry, with the
// default timings.
func BenchmarkFailover(b *testing.B) {
	faults := faultnet.New(b, testkit.Seed(b))
	c := prepare(b, 3, func(cfg *NodeConfig) { cfg.Timings = Timings{} })
	c.listen = func(cfg peer.Config) *peer.Transport {
		node := faults.Node(cfg.NodeID)
		cfg.Resolve, cfg.DialNet = node.Resolve, node.Dial
		transport := c.listenOnSocket(cfg)
		node.SetAddr(transport.Addr().String())
		return transport
	}
	c.start()
	var took []time.Duration
	for i := range b.N {
		old := c.put(fmt.Sprint("before ", i))
		c.settled()
		faults.Isolate(old.name)
		for _, o := range c.others(old) {
			faults.Reset(old.name, o.name)
		}
		began := time.Now()
		c.put(fmt.Sprint("after ", i), c.others(old)...)
		took = append(took, time.Since(began))
		old.stopWithin(waitTimeout)
		faults.Rejoin(old.name)
		old.restart()
		c.settled()
	}
	slices.Sort(took)
	b.ReportMetric(float64(took[len(took)/2].Milliseconds()), "ms-median")
	b.ReportMetric(float64(took[len(took)-1].Milliseconds()), "ms-max")
}

// Close interrupts the dials and requests of a leader or candidate, whose timeouts can exceed a shutdown's time limit.
func TestCloseDoesNotWaitForUnreachablePeers(t *testing.T) {
	t.Parallel()
	for _, reset := range []bool{false, true} {
		for _, outage := range []time.Duration{300 * time.Millisecond, 1500 * time.Millisecond, 3 * time.Second} {
			t.Run(fmt.Sprintf("reset=%t,outage=%v", reset, outage), func(t *testing.T) {
				testkit.Simulate(t, func(t *testing.T) {
					c := newCluster(t, 3, nil)
					leader := c.put("before")
					c.settled()
					for _, h := range c.others(leader) {
						if reset { // requests then wait for a dial instead of a response
							c.nw.Reset(leader.name, h.name)
						}
					}
					c.nw.Isolate(leader.name)
					time.Sleep(outage)

					expectCloseWithin(t, leader.group, 50*time.Millisecond)
				})
			})
		}
	}
}

// Close ends a write to a follower that has stopped reading, whose deadline grows with the size of the request.
func TestCloseDoesNotWaitForBlockedWrite(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		leader := c.put("before")
		c.settled()
		c.nw.SetTCPWindow(64 << 10)
		c.nw.Isolate(leader.name)
		leader.group.Propose(make([]byte, 1<<20))
		time.Sleep(20 * time.Millisecond)

		expectCloseWithin(t, leader.group, blockedWriteAfter)
	})
}

// expectCloseWithin closes g without time for a leadership transfer, and checks the simulated time that it takes.
func expectCloseWithin(t *testing.T, g *Group, want time.Duration) {
	t.Helper()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	began := time.Now()
	_ = g.Close(ended) // only starts the shutdown
	testkit.Must(t, g.Close(t.Context()))
	if got := time.Since(began); got > want {
		t.Errorf("simulated time of Close: got %v, want at most %v", got, want)
	}
}
