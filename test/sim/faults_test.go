package sim

import (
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
	{do: nodeFault("isolate from the brokers", isolate), weight: 4},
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
	what string
	node *simcluster.Node // nil for a fault of links
	heal func()
}

// nodeFault returns a step that applies a fault to a healthy broker.
func nodeFault(what string, begin func(*run, *simcluster.Node) (heal func())) func(*run) {
	return func(r *run) {
		if healthy := r.healthy(); len(healthy) > 0 {
			n := pick(r, healthy...)
			r.logf("%s %s", what, n.Name)
			r.faults = append(r.faults, fault{what + " " + n.Name, n, begin(r, n)})
		}
	}
}

// healSome ends random faults. It usually leaves a minority, so that the cluster moves on without those brokers.
func (r *run) healSome() {
	limit := pick(r, 1, 1, 2, 2, 3)
	for len(r.faults) > limit || len(r.faults) > 0 && r.oneIn(6) {
		r.heal(pick(r, 0, r.rand.IntN(len(r.faults))))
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

// isolate leaves the broker reachable for clients.
func isolate(r *run, n *simcluster.Node) func() {
	return r.cut([]*simcluster.Node{n}, r.brokers, r.oneIn(4))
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

// cut cuts the links between two sets of brokers, or only those from the first set.
func (r *run) cut(from, to []*simcluster.Node, oneWay bool) (heal func()) {
	from, to = slices.Clone(from), slices.Clone(to)
	each := func(f func(a, b string)) {
		for _, a := range from {
			for _, b := range to {
				f(a.Name, b.Name)
			}
		}
	}
	if oneWay {
		each(r.c.Net.CutOneWay)
	} else {
		each(r.c.Net.Cut)
	}
	return func() { each(r.c.Net.Heal) }
}

// partition splits the brokers in two. Sometimes one broker still reaches both sides.
func (r *run) partition() {
	nodes := slices.Clone(r.brokers)
	r.rand.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	nodes = nodes[r.rand.IntN(2):]
	split, oneWay := 1+r.rand.IntN(len(nodes)-1), r.oneIn(4)
	r.logf("partition %v from %v, one way: %v", names(nodes[:split]), names(nodes[split:]), oneWay)
	r.faults = append(r.faults, fault{what: "partition", heal: r.cut(nodes[:split], nodes[split:], oneWay)})
}

func names(nodes []*simcluster.Node) (list []string) {
	for _, n := range nodes {
		list = append(list, n.Name)
	}
	return list
}

func (r *run) degradeLink() {
	a, b := pick(r, r.brokers...).Name, pick(r, append(names(r.brokers), simcluster.ClientHost)...)
	how := pick(r, "delay", "loss", "reset", "stall")
	r.logf("%s between %s and %s", how, a, b)
	switch how {
	case "delay":
		r.c.Net.Delay(a, b, pick(r, 20*time.Millisecond, 400*time.Millisecond), 20*time.Millisecond)
	case "loss":
		r.c.Net.Flaky(a, b, 30)
	case "reset":
		r.c.Net.Reset(a, b)
	case "stall":
		r.c.Net.Strand(a, b)
	}
	r.faults = append(r.faults, fault{what: how, heal: func() { r.c.Net.Heal(a, b) }})
}

// blackout cuts the power of all healthy brokers at once.
func (r *run) blackout() {
	r.logf("blackout")
	for _, n := range r.healthy() {
		r.faults = append(r.faults, fault{"power off " + n.Name, n, powerOff(r, n)})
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
		r.snapshots[n.Name] = n.SnapshotVolume()
		return
	}
	n := r.brokers[i]
	r.logf("roll back the volume of %s", n.Name)
	n.Kill()
	r.awaitSync()
	n.RestoreVolume(r.snapshots[n.Name])
	n.Launch()
	r.rolledBack = true
	clear(r.snapshots)
	r.awaitSync()
}
