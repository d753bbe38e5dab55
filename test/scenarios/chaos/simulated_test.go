//go:build chaos

package chaos

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/chaoskit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// startSimulated starts a simulated cluster and waits until its brokers are in sync.
func startSimulated(t *testing.T, brokers int, rng *rand.Rand, change ...func(*broker.Config)) *chaoskit.Cluster {
	t.Helper()
	change = append([]func(*broker.Config){chaoskit.SmallLimits}, change...)
	c := chaoskit.NewSimulation(t, rng)
	for i := range brokers {
		c.Members = append(c.Members, wrap(c, c.Sim.Add(fmt.Sprint("n", i+1), change...)))
	}
	c.StartAll()
	c.UntilInSync()
	return c
}

// isolate cuts a broker off from the other brokers. Clients can still reach it.
func isolate(c *chaoskit.Cluster, m chaoskit.Member) {
	c.WakeWorkloads()
	for _, other := range c.Others(m) {
		c.Sim.Net.Cut(m.NodeID(), other.NodeID())
	}
}

// simNode is a simulated broker or relay.
type simNode struct {
	*simcluster.Node

	c       *chaoskit.Cluster
	release []func() // each ends a hang of the disk
}

func wrap(c *chaoskit.Cluster, node *simcluster.Node) *simNode {
	n := &simNode{Node: node, c: c}
	c.T.Cleanup(n.releaseSyncs)
	return n
}

// simulated returns a member of a simulated cluster as a node.
func simulated(m chaoskit.Member) *simNode {
	n, ok := m.(*simNode)
	if !ok {
		panic(m.NodeID() + " is not simulated")
	}
	return n
}

func (n *simNode) NodeID() string     { return n.Name }
func (n *simNode) ClientAddr() string { return n.Config.Listen }
func (n *simNode) AdminAddr() string  { return n.Config.Admin.Listen }

func (n *simNode) ExitStatus() (exited bool, err error) {
	err = n.Err()
	return err != nil, err
}

func (n *simNode) Spawn() {
	if !n.Running() {
		n.Node.Spawn()
	}
}

func (n *simNode) Kill() {
	n.c.WakeWorkloads()
	n.Node.Kill()
	n.releaseSyncs()
}

// terminate shuts the broker down gracefully.
func (n *simNode) terminate() {
	n.c.WakeWorkloads()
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

// simulateSeeds is like trySeeds, but runs each seed in simulated time.
func simulateSeeds(t *testing.T, run func(t *testing.T, rng *rand.Rand)) {
	t.Helper()
	chaoskit.TrySeeds(t, func(t *testing.T, rng *rand.Rand) { testkit.Simulate(t, func(t *testing.T) { run(t, rng) }) })
}
