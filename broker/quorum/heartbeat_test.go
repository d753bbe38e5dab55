package quorum

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/base/codec"
	"felix.dev/felix/internal/testkit"
)

// newManualCluster starts three brokers whose Raft timeouts never expire during a
// test, and elects the first. The test sends every heartbeat itself.
func newManualCluster(t *testing.T) (c *cluster, leader, follower *host) {
	t.Helper()
	c = newCluster(t, 3, func(cfg *NodeConfig) {
		cfg.Timings = Timings{Heartbeat: time.Hour, Election: time.Hour, Lease: time.Hour, Commit: time.Hour}
	})
	t.Cleanup(func() { // a leader that closes would wait for a successor
		stopped, cancel := context.WithCancel(context.Background())
		cancel()
		for _, h := range c.hosts {
			_ = h.group.Close(stopped) // host.stop waits for it
		}
	})
	leader, follower = c.hosts[0], c.hosts[1]
	leader.group.trans.incoming <- raft.RPC{
		Command: &raft.TimeoutNowRequest{RPCHeader: rpcHeader(follower.group.trans.self)}, RespChan: make(chan raft.RPCResponse, 1),
	}
	c.put("first", leader)
	c.settled()
	return c, leader, follower
}

// sendHeartbeat delivers one heartbeat and reports whether it was acknowledged.
func sendHeartbeat(t *testing.T, from, to *host, term uint64) bool {
	t.Helper()
	near, far := net.Pipe()
	defer near.Close()
	var serving sync.WaitGroup
	defer serving.Wait()
	serving.Go(func() {
		to.node.handleHeartbeats(&inbound{frameConn: newFrameConn(far), from: from.self(), name: from.group.trans.self},
			frame{kind: frameHeartbeats, body: codec.AppendUvarints(nil, 1, term)})
	})
	f, err := newFrameConn(near).read()
	if err != nil {
		t.Fatal(err)
	}
	d := codec.Decoder{Rest: f.body}
	for range 4 { // group, request term, current term, last index
		d.Uvarint()
	}
	return d.Uvarint()&flagSuccess != 0
}

// blockMainLoop blocks raft's main loop on h in a write to its log.
func blockMainLoop(t *testing.T, leader, h *host) (release func()) {
	t.Helper()
	_, release = h.disk.Hold(faultfs.OpDatasync, inWAL)
	t.Cleanup(release)
	leader.group.Propose([]byte("blocked"))
	testkit.Eventually(t, "the write to start", func() bool { return h.group.watchdog.since[componentLog].Load() != 0 })
	return release
}

// An entry appended by a deposed leader in its successor's term would have the same
// index and term as a different entry of the successor.
func TestDeposedLeaderAppendsNothingInNewTerm(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		_, old, successor := newManualCluster(t)
		r := old.group.raft
		term, last := r.CurrentTerm(), r.LastIndex()
		sendHeartbeat(t, successor, old, term+1)
		testkit.Eventually(t, "the new term", func() bool { return r.CurrentTerm() > term })

		// This proposal passed Group.submit's leadership check just before the heartbeat.
		if err := r.Apply([]byte("late"), 0).Error(); !errors.Is(err, raft.ErrNotLeader) {
			t.Errorf("proposal returned %v, want ErrNotLeader", err)
		}
		if entry, ok := old.group.log.metaAt(last + 1); ok {
			t.Errorf("the leader of term %d appended an entry in term %d", term, entry.term)
		}
	})
}

func TestTermChangesOnlyOnMainLoop(t *testing.T) {
	t.Parallel()
	for name, index := range map[string]int{"leader": 0, "follower": 1} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				c, leader, _ := newManualCluster(t)
				h, successor := c.hosts[index], c.hosts[2]
				term := h.group.raft.CurrentTerm()
				release := blockMainLoop(t, leader, h)
				if sendHeartbeat(t, successor, h, term+1) {
					t.Error("a new term was acknowledged while the main loop was blocked")
				}
				if got := h.group.raft.CurrentTerm(); got != term {
					t.Errorf("term changed from %d to %d while the main loop was blocked", term, got)
				}
				if s := h.group.State(); s.Leading || !s.LeaderKnown || s.Leader != successor.self() {
					t.Errorf("state %+v does not name the new leader", s)
				}
				release()
				testkit.Eventually(t, "the new term", func() bool { return h.group.raft.CurrentTerm() == term+1 })
				if !sendHeartbeat(t, successor, h, term+1) || sendHeartbeat(t, leader, h, term) {
					t.Error("want the new term acknowledged and the old term rejected")
				}
			})
		})
	}
}

// If the main loop ran between our check of the term and raft's fast path, the fast
// path could overwrite the result of an election with the old term.
func TestMainLoopWaitsForHeartbeatFastPath(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		_, leader, follower := newManualCluster(t)
		release := blockMainLoop(t, leader, follower)
		trans := follower.group.trans
		fastPath := trans.heartbeat
		var called atomic.Bool
		trans.SetHeartbeatHandler(func(rpc raft.RPC) {
			defer called.Store(true)
			release()
			select {
			case trans.incoming <- raft.RPC{
				Command: &raft.TimeoutNowRequest{RPCHeader: rpcHeader(leader.group.trans.self)}, RespChan: make(chan raft.RPCResponse, 1),
			}:
				t.Error("the main loop started an election during the fast path")
			case <-time.After(500 * time.Millisecond):
			}
			fastPath(rpc)
		})
		sendHeartbeat(t, leader, follower, leader.group.raft.CurrentTerm())
		testkit.Eventually(t, "the fast path", called.Load)
	})
}

// raft starts an election when LastContact is older than the heartbeat timeout.
func TestHeartbeatsResetElectionTimerDuringSlowWrite(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		_, leader, follower := newManualCluster(t)
		blockMainLoop(t, leader, follower)
		r := follower.group.raft
		for range 3 {
			before := r.LastContact()
			time.Sleep(time.Millisecond) // sendHeartbeat takes no simulated time
			if !sendHeartbeat(t, leader, follower, r.CurrentTerm()) {
				t.Fatal("heartbeat was not acknowledged")
			}
			testkit.Eventually(t, "raft to record the contact", func() bool { return r.LastContact().After(before) })
		}
	})
}
