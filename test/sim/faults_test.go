package sim

import (
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"

	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit/simcluster"
)

var faultSteps = []step{
	{do: nodeFault("kill", kill), weight: 6},
	{do: nodeFault("power off", powerOff), weight: 4},
	{do: nodeFault("stop", stop), weight: 2},
	{do: (*run).isolate, weight: 4},
	{do: nodeFault("slow down the disk of", slowDisk), weight: 2},
	{do: nodeFault("fill the disk of", fillDisk), weight: 3},
	{do: nodeFault("fail writes on", failWrites), weight: 3},
	{do: nodeFault("fail a sync on", failSync), weight: 1},
	{do: nodeFault("step the clock of", stepClock), weight: 1},
	{do: (*run).partition, weight: 3},
	{do: (*run).degradeLink, weight: 2},
	{do: (*run).blackout, weight: 1},
	{do: (*run).loseVolume, weight: 2, losesData: true},
	{do: (*run).rollBackVolume, weight: 1, losesData: true},
}

// fault is a fault in effect.
type fault struct {
	what  string
	node  *simcluster.Node // nil unless one broker is at fault
	heal  func()
	links func() // applies a fault of links; nil for other faults
}

// nodeFault returns a step that applies a fault to a healthy broker.
func nodeFault(what string, begin func(*run, *simcluster.Node) (heal func())) func(*run) {
	return func(r *run) {
		if n := r.victim(); n != nil {
			r.applyFault(what, n, begin)
		}
	}
}

func (r *run) applyFault(what string, n *simcluster.Node, begin func(*run, *simcluster.Node) (heal func())) {
	r.logf("%s %s", what, n.Name)
	r.faults = append(r.faults, fault{what: what + " " + n.Name, node: n, heal: begin(r, n)})
}

// victim returns a healthy broker, or nil if there is none. It prefers the leader and the members of the focus group.
func (r *run) victim() *simcluster.Node {
	healthy := r.healthy()
	if len(healthy) == 0 {
		return nil
	}
	if groups := r.status().Groups; len(groups) > 0 {
		g := groups[r.focus]
		if n := r.c.Node(pick(r, g.Leader, pick(r, g.Target...), pick(r, g.Target...), "")); slices.Contains(healthy, n) {
			return n
		}
	}
	return pick(r, healthy...)
}

// healSome ends faults, mostly the oldest. It usually leaves a minority, so that the cluster moves on without them.
func (r *run) healSome() {
	for len(r.faults) > r.maxFaults || len(r.faults) > 0 && r.oneIn(8) {
		r.heal(pick(r, 0, 0, r.rand.IntN(len(r.faults))))
	}
}

func (r *run) heal(i int) {
	f := r.faults[i]
	r.logf("heal: %s", f.what)
	r.faults = slices.Delete(r.faults, i, i+1)
	f.heal()
}

func kill(_ *run, n *simcluster.Node) func() {
	n.Kill()
	return n.Launch
}

func powerOff(_ *run, n *simcluster.Node) func() {
	n.PowerOff()
	return n.Launch
}

func stop(r *run, n *simcluster.Node) func() {
	if err := n.TryStop(); err != nil { // other faults may prevent an orderly stop
		r.logf("stop %s: %v", n.Name, err)
	}
	return n.Launch
}

func slowDisk(r *run, n *simcluster.Node) func() {
	n.Disk().SetSyncLatency(pick(r, 20*time.Millisecond, 300*time.Millisecond, 4*time.Second))
	return func() { n.Disk().Heal() }
}

// fillDisk may go on taking the space that the broker frees.
func fillDisk(r *run, n *simcluster.Node) func() {
	disk, done := n.Disk(), make(chan struct{})
	disk.SetFree(0)
	var filler sync.WaitGroup
	if r.oneIn(2) {
		filler.Go(func() {
			for {
				select {
				case <-time.After(100 * time.Millisecond):
					disk.SetFree(0)
				case <-done:
					return
				case <-r.t.Context().Done():
					return
				}
			}
		})
	}
	return func() {
		close(done)
		filler.Wait()
		n.Disk().Heal()
	}
}

func failWrites(r *run, n *simcluster.Node) func() {
	n.Disk().Inject(faultfs.Fault{Op: faultfs.OpWrite, Err: syscall.ENOSPC, Skip: r.rand.IntN(20), Times: pick(r, 1, 10, -1), Bytes: pick(r, 0, 100)})
	return func() { n.Disk().Heal() }
}

// failSync poisons a log, which only a restart repairs.
func failSync(r *run, n *simcluster.Node) func() {
	n.Disk().Inject(faultfs.Fault{Op: faultfs.OpDatasync, Skip: r.rand.IntN(20)})
	return func() { powerOff(r, n)() }
}

func stepClock(r *run, n *simcluster.Node) func() {
	by := pick(r, time.Second, 10*time.Second) * pick[time.Duration](r, 1, -1)
	n.StepClock(by)
	return func() { n.StepClock(-by) }
}

// blackout cuts the power of all healthy brokers at once.
func (r *run) blackout() {
	r.logf("blackout")
	for _, n := range r.healthy() {
		r.faults = append(r.faults, fault{what: "power off " + n.Name, node: n, heal: powerOff(r, n)})
	}
}

func (r *run) loseVolume() {
	if r.volumeLost {
		return
	}
	nodeFault("replace the volume of", func(r *run, n *simcluster.Node) func() {
		r.volumeLost = true
		clear(r.snapshots)
		n.ReplaceVolume()
		return n.Launch
	})(r)
}

// rollBackVolume takes a snapshot of a volume, or restores an earlier one.
func (r *run) rollBackVolume() {
	r.settle()
	i := slices.IndexFunc(r.brokers, func(n *simcluster.Node) bool { return r.snapshots[n.Name] != nil })
	if i < 0 {
		n := pick(r, r.brokers...)
		r.logf("snapshot the volume of %s", n.Name)
		r.snapshots[n.Name], r.snapshotMembers = n.SnapshotVolume(), r.members()
		return
	}
	n := r.brokers[i]
	r.logf("roll back the volume of %s", n.Name)
	n.Kill()
	r.awaitSync()
	if r.members() == r.snapshotMembers {
		n.RestoreVolume(r.snapshots[n.Name])
		r.raft.forget(n.Name)
		r.rolledBack = true
	} else {
		r.logf("keep the volume of %s, because placement has changed a group's members", n.Name)
	}
	n.Launch()
	clear(r.snapshots)
	r.awaitSync()
}

// members describes the assigned and the actual members of every group. The running brokers must be in sync.
func (r *run) members() (text string) {
	for _, g := range r.groupStatus() {
		text += fmt.Sprintln(g.Group, slices.Sorted(slices.Values(g.Target)))
		for _, m := range g.Members {
			text += fmt.Sprintln(m.Node, m.Voter)
		}
	}
	return text
}
