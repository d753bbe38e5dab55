//go:build chaos

package chaos

import (
	"slices"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/chaoskit"
)

type role string

const (
	onLeader   role = "leader"
	onFollower role = "follower"
)

// simulateDiskFault runs fault against one broker under load. It then heals the disk and requires the broker to catch up.
func simulateDiskFault(t *testing.T, target role, fault func(w *chaoskit.Load, n *simNode)) {
	t.Helper()
	testkit.Simulate(t, func(t *testing.T) {
		rng := testkit.Rand(t)
		c := startSimulated(t, 3, rng)
		c.Create(chaoskit.StreamQuorum, "Quorum")
		w := chaoskit.NewLoad(c)
		for _, m := range c.Members {
			w.Follow(chaoskit.StreamQuorum, 0, m)
			w.Publish(chaoskit.Flow{Stream: chaoskit.StreamQuorum, Via: m, Client: client.PublisherConfig{Idempotent: true, MaxBatchRecords: 4}, Burst: 16}, rng)
		}
		w.AwaitProgress()
		leader := c.Leader(chaoskit.StreamQuorum, 0)
		n := simulated(leader)
		if target == onFollower {
			n = simulated(c.Others(leader)[0])
		}
		w.Logf("disk fault on %s, leader %s", n.Name, leader.NodeID())
		c.WakeWorkloads()
		fault(w, n)
		w.Logf("heal the disk")
		n.healDisk()
		w.AwaitProgress()
		c.StartAll()
		c.UntilInSync()
		w.Logf("in sync")
		w.AwaitProgress()
		w.Finish()
	})
}

var fullDisks = map[string]func(*simNode){"no free space": (*simNode).fillDisk, "every write fails": (*simNode).failWrites}

// Another broker takes over, publishes continue, and the status reports the fault.
func TestDiskFullOnTheLeader(t *testing.T) {
	t.Parallel()
	for name, fill := range fullDisks {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simulateDiskFault(t, onLeader, func(w *chaoskit.Load, n *simNode) {
				fill(n)
				w.AwaitProgress()
				w.Cluster.Leader(chaoskit.StreamQuorum, 0, n)
				w.Cluster.Until("the status reports the fault", func() bool {
					s, err := w.Cluster.StatusAt(w.Cluster.Others(n)[0])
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
			simulateDiskFault(t, onFollower, func(w *chaoskit.Load, n *simNode) {
				fill(n)
				w.AwaitProgress()
				w.RunFor(testkit.Rand(w.Cluster.T), 2*time.Second, 3*time.Second)
				w.AwaitProgress()
			})
		})
	}
}

// A leader whose syncs hang is replaced, and publishes continue.
func TestFlushHangsOnTheLeader(t *testing.T) {
	t.Parallel()
	simulateDiskFault(t, onLeader, func(w *chaoskit.Load, n *simNode) {
		blocked := n.hangSyncs()
		w.AwaitProgress()
		w.Cluster.Leader(chaoskit.StreamQuorum, 0, n)
		if len(blocked) == 0 {
			w.Cluster.T.Error("no sync was blocked")
		}
	})
}

func TestFlushHangsOnAFollower(t *testing.T) {
	t.Parallel()
	simulateDiskFault(t, onFollower, func(w *chaoskit.Load, n *simNode) {
		n.hangSyncs()
		for range 5 {
			w.AwaitProgress()
		}
	})
}

// A sync of the leader's write-ahead log fails, and the broker is restarted. No acknowledged record is lost.
func TestFlushFailsOnTheLeader(t *testing.T) {
	t.Parallel()
	simulateDiskFault(t, onLeader, func(w *chaoskit.Load, n *simNode) {
		w.Cluster.Until("a sync has failed", n.failSync("wal"))
		w.AwaitProgress()
		n.Kill()
		n.Spawn()
		w.Cluster.UntilReady(n)
	})
}

func TestSlowDisk(t *testing.T) {
	t.Parallel()
	for _, target := range []role{onLeader, onFollower} {
		t.Run(string(target), func(t *testing.T) {
			t.Parallel()
			simulateDiskFault(t, target, func(w *chaoskit.Load, n *simNode) {
				n.Disk().SetSyncLatency(200 * time.Millisecond)
				for range 3 {
					w.AwaitProgress()
				}
			})
		})
	}
}
