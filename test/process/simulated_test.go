//go:build chaos

package process

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit/simcluster"
)

// newSimulation returns a simulated cluster without brokers.
func newSimulation(t *testing.T, rng *rand.Rand) *cluster {
	t.Helper()
	sim := simcluster.New(t, rng.Uint64())
	c := &cluster{t: t, token: sim.Token, ca: sim.CAFile, sim: &simulation{Cluster: sim, rng: rand.New(rand.NewPCG(rng.Uint64(), 0))}}
	c.sim.wake.Store(new(make(chan struct{})))
	return c
}

// startSimulated starts a simulated cluster and waits until its brokers are in sync.
func startSimulated(t *testing.T, brokers int, rng *rand.Rand, change ...func(*broker.Config)) *cluster {
	t.Helper()
	change = append([]func(*broker.Config){small}, change...)
	c := newSimulation(t, rng)
	for i := range brokers {
		c.members = append(c.members, c.wrap(c.sim.Add(fmt.Sprint("n", i+1), change...)))
	}
	c.startAll()
	c.untilInSync()
	return c
}

// simulation is the part of a cluster that exists only in simulated time.
type simulation struct {
	*simcluster.Cluster

	rng  *rand.Rand
	wake atomic.Pointer[chan struct{}] // closed to end the pauses of all workloads

	steppedClocks sync.Map // ids of the brokers whose clocks injectFault has stepped
}

// pause waits for the next multiple of interval, so that the requests of different workloads overlap. It reports whether
// ctx is still active.
func (c *cluster) pause(ctx context.Context, interval time.Duration) bool {
	var wake chan struct{}
	if c.sim != nil {
		wake = *c.sim.wake.Load()
	}
	select {
	case <-time.After(time.Until(time.Now().Truncate(interval).Add(interval))):
	case <-wake:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// interval returns the pause of a workload that runs both in real and in simulated time.
func (c *cluster) interval(inRealTime time.Duration) time.Duration {
	if c.sim != nil {
		return 4 * inRealTime
	}
	return inRealTime
}

// wakeWorkloads ends all pauses, and returns while the resulting requests are in flight. A simulated request takes about
// a millisecond, so a fault would otherwise rarely interrupt one. It does nothing in real time.
func (c *cluster) wakeWorkloads() {
	if c.sim != nil {
		close(*c.sim.wake.Swap(new(make(chan struct{}))))
		time.Sleep(time.Duration(c.sim.rng.Int64N(int64(time.Millisecond))))
	}
}

// isolate cuts a broker off from the other brokers. Clients can still reach it.
func (c *cluster) isolate(m member) {
	c.wakeWorkloads()
	for _, other := range c.others(m) {
		c.sim.Net.Cut(m.node(), other.node())
	}
}

// heal removes all network faults.
func (c *cluster) heal() { c.sim.Net.HealAll() }

// simNode is a simulated broker or relay.
type simNode struct {
	*simcluster.Node

	c       *cluster
	release []func() // each ends a hang of the disk
}

func (c *cluster) wrap(node *simcluster.Node) *simNode {
	n := &simNode{Node: node, c: c}
	c.t.Cleanup(n.releaseSyncs)
	return n
}

// simulated returns a member of a simulated cluster as a node.
func simulated(m member) *simNode {
	n, ok := m.(*simNode)
	if !ok {
		panic(m.node() + " is not simulated")
	}
	return n
}

func (n *simNode) node() string       { return n.Name }
func (n *simNode) clientAddr() string { return n.Config.Listen }
func (n *simNode) adminAddr() string  { return n.Config.Admin.Listen }
func (n *simNode) running() bool      { return n.Running() }

func (n *simNode) exitStatus() (exited bool, err error) {
	err = n.Err()
	return err != nil, err
}

func (n *simNode) startMember() {
	if !n.Running() {
		n.Spawn()
	}
}

func (n *simNode) killMember() {
	n.c.wakeWorkloads()
	n.Kill()
	n.releaseSyncs()
}

// terminate shuts the broker down gracefully.
func (n *simNode) terminate() {
	n.c.wakeWorkloads()
	n.Stop()
}

// fillDisk leaves no free space. Overwrites still succeed.
func (n *simNode) fillDisk() { n.Disk().SetFree(0) }

// failWrites makes every write fail with ENOSPC, as on a full copy-on-write file system.
func (n *simNode) failWrites() {
	for _, op := range []faultfs.Op{faultfs.OpWrite, faultfs.OpMkdir} {
		n.Disk().Inject(faultfs.Fault{Op: op, Times: -1, Err: syscall.ENOSPC})
	}
}

// hangSyncs blocks syncs until healDisk or a kill. The channel receives the name of each blocked file.
func (n *simNode) hangSyncs() <-chan string {
	blocked, release := n.Disk().Hold(faultfs.OpDatasync, nil)
	n.release = append(n.release, release)
	return blocked
}

// failSync makes the next sync of a file whose name contains part fail. The result reports whether it has failed.
func (n *simNode) failSync(part string) (failed func() bool) {
	var matched atomic.Bool
	n.Disk().Inject(faultfs.Fault{Op: faultfs.OpDatasync, Name: func(name string) bool {
		return strings.Contains(name, part) && !matched.Swap(true)
	}})
	return matched.Load
}

func (n *simNode) releaseSyncs() {
	for _, release := range n.release {
		release()
	}
	n.release = nil
}

func (n *simNode) healDisk() {
	n.releaseSyncs()
	n.Disk().Heal()
}

// small makes segment rolls, retention, reads from disk and lag notices frequent.
func small(c *broker.Config) {
	c.Streams = broker.StreamDefaults{SegmentBytes: 256 << 10, TailBytes: 256 << 10, QueueEntries: 64}
	if c.Cluster != nil {
		c.Cluster.Groups = 2
	}
}
