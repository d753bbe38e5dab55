//go:build chaos

package process

import (
	"slices"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

type role string

const (
	onLeader   role = "leader"
	onFollower role = "follower"
)

// simulateDiskFault runs fault against one broker under load. It then heals the disk and requires the broker to catch up.
func simulateDiskFault(t *testing.T, target role, fault func(w *workload, n *simNode)) {
	t.Helper()
	testkit.Simulate(t, func(t *testing.T) {
		rng := testkit.Rand(t)
		c := startSimulated(t, 3, rng)
		c.create(streamQuorum, "Quorum")
		w := newWorkload(c)
		for _, m := range c.members {
			w.follow(streamQuorum, 0, m)
			w.publish(flow{stream: streamQuorum, via: m, how: client.PublisherConfig{Idempotent: true, MaxBatchRecords: 4}, burst: 16}, rng)
		}
		w.awaitProgress()
		leader := c.leader(streamQuorum, 0)
		n := simulated(leader)
		if target == onFollower {
			n = simulated(c.others(leader)[0])
		}
		w.logf("disk fault on %s, leader %s", n.Name, leader.node())
		c.wakeWorkloads()
		fault(w, n)
		w.logf("heal the disk")
		n.healDisk()
		w.awaitProgress()
		c.startAll()
		c.untilInSync()
		w.logf("in sync")
		w.awaitProgress()
		w.finish()
	})
}

var fullDisks = map[string]func(*simNode){"no free space": (*simNode).fillDisk, "every write fails": (*simNode).failWrites}

// Another broker takes over, publishes continue, and the status reports the fault.
func TestDiskFullOnTheLeader(t *testing.T) {
	t.Parallel()
	for name, fill := range fullDisks {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simulateDiskFault(t, onLeader, func(w *workload, n *simNode) {
				fill(n)
				w.awaitProgress()
				w.c.leader(streamQuorum, 0, n)
				w.c.until("the status reports the fault", func() bool {
					s, err := w.c.statusAt(w.c.others(n)[0])
					return err == nil && slices.ContainsFunc(s.Brokers, func(b admin.ClusterBroker) bool {
						return b.Node == n.Name && (!b.InSync || b.Trouble != "")
					})
				})
			})
		})
	}
}

func TestDiskFullOnAFollower(t *testing.T) {
	t.Parallel()
	for name, fill := range fullDisks {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simulateDiskFault(t, onFollower, func(w *workload, n *simNode) {
				fill(n)
				w.awaitProgress()
				w.runFor(testkit.Rand(w.t), 2*time.Second, 3*time.Second)
				w.awaitProgress()
			})
		})
	}
}

// A leader whose syncs hang is replaced, and publishes continue.
func TestFlushHangsOnTheLeader(t *testing.T) {
	t.Parallel()
	simulateDiskFault(t, onLeader, func(w *workload, n *simNode) {
		blocked := n.hangSyncs()
		w.awaitProgress()
		w.c.leader(streamQuorum, 0, n)
		if len(blocked) == 0 {
			w.t.Error("no sync was blocked")
		}
	})
}

func TestFlushHangsOnAFollower(t *testing.T) {
	t.Parallel()
	simulateDiskFault(t, onFollower, func(w *workload, n *simNode) {
		n.hangSyncs()
		for range 5 {
			w.awaitProgress()
		}
	})
}

// A sync of the leader's write-ahead log fails, and the broker is restarted. No acknowledged record is lost.
func TestFlushFailsOnTheLeader(t *testing.T) {
	t.Parallel()
	simulateDiskFault(t, onLeader, func(w *workload, n *simNode) {
		w.c.until("a sync has failed", n.failSync("wal"))
		w.awaitProgress()
		n.killMember()
		n.startMember()
		w.c.untilReady(n)
	})
}

func TestSlowDisk(t *testing.T) {
	t.Parallel()
	for _, target := range []role{onLeader, onFollower} {
		t.Run(string(target), func(t *testing.T) {
			t.Parallel()
			simulateDiskFault(t, target, func(w *workload, n *simNode) {
				n.Disk().SetSyncLatency(200 * time.Millisecond)
				for range 3 {
					w.awaitProgress()
				}
			})
		})
	}
}
