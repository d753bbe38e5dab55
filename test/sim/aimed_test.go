package sim

import (
	"context"
	"fmt"
	"slices"
	"syscall"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/base/hooks"
	"felix.dev/felix/internal/testkit/simcluster"
	"felix.dev/felix/internal/testkit/simnet"
)

// aimedSteps strike at moments that last microseconds, which a fault at a random time would miss.
var aimedSteps = []step{
	{do: (*run).strikeElection, weight: 5},
	{do: strikeAfter(hooks.Appended), weight: 6},
	{do: strikeAfter(hooks.Applied), weight: 4},
	{do: strikeAfter(hooks.Snapshotted), weight: 5},
	{do: (*run).strikeCatchUp, weight: 4},
	{do: (*run).failLeaderAppend, weight: 4},
	{do: (*run).strandEmptiedReplica, weight: 6},
}

// aimLimit is how long a step waits for its moment.
const aimLimit = 2 * time.Second

func unprovoked(context.Context) {}

func strikeAfter(kind hooks.RaftKind) func(*run) {
	return func(r *run) { r.strike(r.healthy(), unprovoked, kind) }
}

// strikeElection transfers a leadership, and strikes a voter or the winner.
func (r *run) strikeElection() {
	g, followers := r.focusGroup()
	provoke := unprovoked
	if len(followers) > 0 {
		to := pick(r, followers...)
		r.logf("transfer group %d to %s", g.Group, to.Name)
		provoke = func(ctx context.Context) { _ = to.Admin().TransferLeader(ctx, g.Group, to.Name, "") } // the strike may fail it
	}
	r.strike(r.healthy(), provoke, pick(r, hooks.Voted, hooks.Voted, hooks.Elected))
}

// strikeCatchUp ends the oldest fault of a broker, and strikes while that broker replaces its log.
func (r *run) strikeCatchUp() {
	if i := slices.IndexFunc(r.faults, func(f fault) bool { return f.node != nil && !r.removing[f.node.Name] }); i >= 0 {
		n := r.faults[i].node
		r.heal(i)
		r.strike([]*simcluster.Node{n}, unprovoked, hooks.Truncating, hooks.Discarding, pick(r, hooks.Installing, hooks.Snapshotted))
	}
}

// strike crashes or isolates the first target that has an event of one of the kinds, or cuts the power of all brokers.
// Its draws do not depend on the event.
func (r *run) strike(targets []*simcluster.Node, provoke func(context.Context), kinds ...hooks.RaftKind) {
	// The delays end before the broker's response arrives, just after it, and during the next few disk syncs.
	delay := pick(r, 0, 0, simnet.Latency*3/2, time.Duration(r.rand.Int64N(int64(2*time.Millisecond))))
	how, restart := pick(r, "kill", "power off", "power off", "isolate", "blackout"), r.oneIn(2)
	nodes := names(targets)
	e, ok := r.raft.await(aimLimit, func(e hooks.RaftEvent) bool {
		return slices.Contains(kinds, e.Kind) && slices.Contains(nodes, nodeOf(e.Server))
	}, provoke)
	if !ok {
		return
	}
	time.Sleep(delay)
	n := r.c.Node(nodeOf(e.Server))
	r.logf("strike %v after the %s of group %d on %s", delay, e.Kind, e.Group, n.Name)
	r.hit(n, how, restart)
}

// hit applies the named fault, if any, to a healthy broker.
func (r *run) hit(n *simcluster.Node, how string, restart bool) {
	before := len(r.faults)
	switch how {
	case "kill":
		r.applyFault(how, n, kill)
	case "power off":
		r.applyFault(how, n, powerOff)
	case "blackout":
		r.blackout()
	case "isolate":
		r.cutOff(n, false)
		return
	}
	for restart && len(r.faults) > before { // the broker returns while the election or the request is still in progress
		r.heal(before)
	}
}

// failLeaderAppend fails a leader's next appends, whose entries the followers may already have received.
func (r *run) failLeaderAppend() {
	g, _ := r.focusGroup()
	if n := r.c.Node(g.Leader); slices.Contains(r.healthy(), n) {
		r.applyFault("fail the next appends on", n, func(r *run, n *simcluster.Node) func() {
			n.Disk().Inject(faultfs.Fault{Op: faultfs.OpWrite, Name: faultfs.HasSuffix(".wal"), Err: syscall.ENOSPC, Times: pick(r, 3, 20)})
			return func() { n.Disk().Heal() }
		})
		r.pause(time.Second)
	}
}

// focusGroup returns the status of the focus group and its healthy followers. Both may be outdated or empty.
func (r *run) focusGroup() (g admin.ClusterGroup, followers []*simcluster.Node) {
	if groups := r.status().Groups; len(groups) > 0 {
		g = groups[r.focus]
	}
	return g, slices.DeleteFunc(r.healthy(), func(n *simcluster.Node) bool { return n.Name == g.Leader || !slices.Contains(g.Target, n.Name) })
}

// strandEmptiedReplica moves a replica away and back while another voter is isolated. When the new replica opens, it
// reaches only that voter, which has missed both moves and still counts on the replica's former log.
func (r *run) strandEmptiedReplica() {
	if r.focus == 0 || r.stranded || len(r.brokers) <= r.replicas {
		return
	}
	r.settle()
	g, followers := r.focusGroup()
	spares := slices.DeleteFunc(r.healthy(), func(n *simcluster.Node) bool { return r.leaving[n.Name] || slices.Contains(g.Target, n.Name) })
	if len(followers) < 2 || len(spares) == 0 {
		return
	}
	stale, moved, spare := followers[0], followers[1], pick(r, spares...)
	clear(r.snapshots)
	r.cutOff(stale, false)
	r.pause(2 * time.Second)
	move := func(from, to string, until hooks.RaftKind) bool {
		r.logf("move group %d from %s to %s", g.Group, from, to)
		_, ok := r.raft.await(3*aimLimit, func(e hooks.RaftEvent) bool {
			return e.Kind == until && e.Group == g.Group && nodeOf(e.Server) == moved.Name
		}, func(ctx context.Context) { _ = spare.Admin().MoveReplica(ctx, g.Group, from, to, "") }) // without the event, the step ends
		return ok
	}
	if !move(moved.Name, spare.Name, hooks.Discarding) || !move(spare.Name, moved.Name, pick(r, hooks.Opened, hooks.Opened, hooks.Appended)) {
		return
	}
	r.stranded = true
	pair := []string{stale.Name, moved.Name}
	rest := slices.DeleteFunc(names(r.brokers), func(name string) bool { return slices.Contains(pair, name) })
	r.breakLinks(fmt.Sprintf("partition %v from %v", pair, rest), nil, func() { r.cut(pair, rest, false) })
	r.heal(0)
	r.pause(4 * time.Second)
}
