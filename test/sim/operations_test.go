package sim

import (
	"context"
	"fmt"
	"slices"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit/simcluster"
)

const maxBrokers = 7

var operationSteps = []step{
	{do: (*run).moveReplica, weight: 6},
	{do: (*run).drainOrUndrain, weight: 6},
	{do: (*run).join, weight: 2},
	{do: (*run).remove, weight: 3},
	{do: (*run).transferLeader, weight: 2},
	{do: (*run).changeStream, weight: 2},
}

// status returns a healthy broker's view, which may be outdated. It is empty if that broker is starting.
func (r *run) status() (s admin.ClusterStatus) {
	_ = r.administer("", func(ctx context.Context, a *admin.Client) (err error) {
		s, err = a.ClusterStatus(ctx)
		return err
	})
	return s
}

func (r *run) moveReplica() {
	s := r.status()
	if len(s.Groups) == 0 {
		return
	}
	g := pick(r, s.Groups[r.focus], s.Groups[r.focus], pick(r, s.Groups...))
	spare := slices.DeleteFunc(names(r.healthy()), func(n string) bool { return slices.Contains(g.Target, n) })
	if len(spare) == 0 {
		return
	}
	from, to := pick(r, g.Target...), pick(r, spare...)
	clear(r.snapshots)
	_ = r.administer(fmt.Sprintf("move group %d %v from %s to %s", g.Group, g.Target, from, to), func(ctx context.Context, a *admin.Client) error {
		return a.MoveReplica(ctx, g.Group, from, to, "")
	})
}

// drainOrUndrain leaves enough brokers for all replicas.
func (r *run) drainOrUndrain() {
	var staying, leaving []string
	for _, b := range r.status().Brokers {
		switch {
		case r.removing[b.Node] || !slices.Contains(names(r.brokers), b.Node):
		case r.leaving[b.Node] || b.Draining:
			leaving = append(leaving, b.Node)
		default:
			staying = append(staying, b.Node)
		}
	}
	clear(r.snapshots)
	if len(staying) > r.replicas && (len(leaving) == 0 || r.oneIn(2)) {
		node := pick(r, staying...)
		if last := len(r.faults) - 1; last >= 0 && r.faults[last].node != nil && slices.Contains(staying, r.faults[last].node.Name) {
			node = pick(r, node, r.faults[last].node.Name) // operators drain the broker that has failed
		}
		r.leaving[node] = true
		_ = r.administer("drain "+node, func(ctx context.Context, a *admin.Client) error { return a.DrainBroker(ctx, node, "") })
	} else if len(leaving) > 0 {
		node := pick(r, leaving...)
		if r.administer("undrain "+node, func(ctx context.Context, a *admin.Client) error { return a.UndrainBroker(ctx, node, "") }) == nil {
			delete(r.leaving, node)
		}
	}
}

func (r *run) join() {
	if len(r.brokers) < maxBrokers {
		n := r.addBroker()
		r.logf("add %s", n.Name)
		clear(r.snapshots)
		r.applyLinks()
		n.Launch()
	}
}

// remove removes a drained broker, or begins a drain.
func (r *run) remove() {
	for _, b := range r.status().Brokers {
		if r.leaving[b.Node] && b.Draining && b.Replicas+b.Shards == 0 && !b.Voter {
			r.removing[b.Node] = true
			_ = r.finishRemoval(b.Node)
			return
		}
	}
	r.drainOrUndrain()
}

func (r *run) finishRemoval(node string) error {
	clear(r.snapshots)
	err := r.administer("remove "+node, func(ctx context.Context, a *admin.Client) error {
		_ = a.DrainBroker(ctx, node, "") // a delayed undrain may have taken effect
		return a.RemoveBroker(ctx, node, false, "")
	})
	if err != nil {
		return err
	}
	n := r.c.Node(node)
	if i := slices.IndexFunc(r.faults, func(f fault) bool { return f.node == n }); i >= 0 {
		r.heal(i)
	}
	n.Kill()
	r.brokers = slices.DeleteFunc(r.brokers, func(other *simcluster.Node) bool { return other == n })
	delete(r.leaving, node)
	delete(r.removing, node)
	if r.volumeLost {
		r.mayRejoin = append(r.mayRejoin, node)
	}
	return nil
}

// removeRejoined removes the brokers whose request to join with a new volume arrived after their removal. It changes no
// draw.
func (r *run) removeRejoined() {
	via := r.brokers[slices.IndexFunc(r.brokers, (*simcluster.Node).Running)].Admin()
	for _, node := range r.mayRejoin {
		r.within(syncLimit, "remove "+node+" again", func(ctx context.Context) error {
			s, err := via.ClusterStatus(ctx)
			if err != nil || !slices.ContainsFunc(s.Brokers, func(b admin.ClusterBroker) bool { return b.Node == node }) {
				return err
			}
			r.logf("%s has joined again", node)
			_ = via.DrainBroker(ctx, node, "") // the removal reports a failure
			return via.RemoveBroker(ctx, node, false, "")
		})
	}
	r.mayRejoin = nil
}

func (r *run) transferLeader() {
	if s := r.status(); len(s.Groups) > 0 {
		g := pick(r, s.Groups...)
		to := pick(r, g.Target...)
		_ = r.administer(fmt.Sprintf("transfer group %d to %s", g.Group, to), func(ctx context.Context, a *admin.Client) error {
			return a.TransferLeader(ctx, g.Group, to, "")
		})
	}
}

func (r *run) changeStream() {
	s := pick(r, r.load.streams...)
	update := func(what string, change admin.StreamChange) {
		_ = r.administer(what+" of "+s.name, func(ctx context.Context, a *admin.Client) error {
			_, err := a.UpdateStream(ctx, adminName(s.name), change)
			return err
		})
	}
	switch r.rand.IntN(4) {
	case 0: // the publishers use no keys, so they stay on shard 0
		s.shards++
		update("add a shard", admin.StreamChange{Shards: &s.shards})
	case 1:
		update("change the compression", admin.StreamChange{Compression: new(pick(r, "zstd", "none"))})
	case 2:
		r.load.trim()
	case 3:
		_ = r.administer("delete and create "+recreatedStream, func(ctx context.Context, a *admin.Client) error {
			_ = a.DeleteStream(ctx, adminName(recreatedStream)) // an earlier attempt may have deleted it
			_, _, err := a.CreateStream(ctx, admin.StreamSpec{Name: adminName(recreatedStream), Durability: "Quorum"}, "")
			return err
		})
	}
}
