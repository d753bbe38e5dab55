package adminapi

import (
	"context"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/internal/ops/nodeinfo"
	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/internal/rules/problem"
)

// Cluster implements admin.Cluster for a cluster member.
type Cluster struct {
	Cluster *cluster.Cluster
	// Problems returns the current problems. Only ClusterStatus requires it and Facts.
	Problems func() problem.List
	Facts    *ClusterFacts
}

// Cordon starts moving a broker's sole durable copies to other brokers.
func (a Cluster) Cordon(ctx context.Context, node string) error {
	return clusterError(a.Cluster.Cordon(ctx, node))
}

// HoldRepair keeps the repair of a broker from starting for d.
func (a Cluster) HoldRepair(ctx context.Context, node string, d time.Duration) error {
	return clusterError(a.Cluster.HoldRepair(ctx, node, d))
}

// SetDraining starts or cancels a broker's drain.
func (a Cluster) SetDraining(ctx context.Context, node string, draining bool) error {
	return clusterError(a.Cluster.SetDraining(ctx, node, draining))
}

// RemoveBroker permanently removes a drained broker. If force is set, the broker's unreplicated shards are abandoned.
func (a Cluster) RemoveBroker(ctx context.Context, node string, force bool) error {
	return clusterError(a.Cluster.Remove(ctx, node, force))
}

// MoveReplica moves a group's replica from one broker to another.
func (a Cluster) MoveReplica(ctx context.Context, group uint32, from, to string) error {
	return clusterError(a.Cluster.Move(ctx, group, from, to))
}

// TransferLeader transfers a group's leadership to the named broker. An empty name selects the first eligible broker.
func (a Cluster) TransferLeader(ctx context.Context, group uint32, to string) error {
	return clusterError(a.Cluster.TransferLeader(ctx, group, to))
}

// BalanceLeaders transfers each group to its preferred leader.
func (a Cluster) BalanceLeaders(ctx context.Context) error {
	return clusterError(a.Cluster.Balance(ctx))
}

// SetCluster changes the settings that are not zero, one after another. If it fails, the earlier ones may have changed.
func (a Cluster) SetCluster(ctx context.Context, change admin.ClusterChange) error {
	var err error
	if change.Replicas != 0 || change.Voters != 0 {
		err = a.Cluster.SetSettings(ctx, catalog.Settings{Replicas: change.Replicas, Voters: change.Voters})
	}
	if err == nil && change.AutoRebalance != nil {
		err = a.Cluster.SetAutoRebalance(ctx, *change.AutoRebalance)
	}
	if err == nil && change.Groups != 0 {
		err = a.Cluster.AddGroups(ctx, change.Groups)
	}
	return adminError(err)
}

// ClusterStatus returns the state of all brokers, groups and moves.
func (a Cluster) ClusterStatus(ctx context.Context) (admin.ClusterStatus, error) {
	out := statusOf(new(a.Cluster.Status(ctx)))
	addProblems(&out, a.Problems())
	st := a.Cluster.State()
	a.Facts.soleCopies(st).addTo(&out)
	addPlacement(&out, st)
	addBlockedDrains(out.Brokers, a.Cluster)
	return out, nil
}

// statusOf converts a status. The result has the brokers in the same order.
func statusOf(s *cluster.Status) admin.ClusterStatus {
	out := admin.ClusterStatus{
		Cluster: s.Cluster, Asked: s.Asked, Leader: s.Leader, Problem: s.Problem, Index: s.Index, Replicas: s.Settings.Replicas, Voters: s.Settings.MetadataVoters(),
		Brokers: make([]admin.ClusterBroker, 0, len(s.Brokers)), Groups: make([]admin.ClusterGroup, 0, len(s.Groups)),
	}
	if s.Cluster != "" {
		out.Format = new(formatVersions(s.Versions))
	}
	for i := range s.Brokers {
		b := &s.Brokers[i]
		out.Brokers = append(out.Brokers, admin.ClusterBroker{
			Node: b.NodeID, Instance: b.Instance, Peer: b.Peer, Client: b.Client, Admin: b.Admin, Zone: b.Zone, Version: b.Version,
			Joined: b.Joined, Draining: b.Draining, Cordoned: b.Cordoned, Up: b.Up, Trouble: b.Trouble, Heard: b.Heard,
			Replicas: b.Holds.Replicas, Leads: b.Holds.Leads, Shards: b.Holds.Shards, Voter: b.Holds.Voter,
			InSync: b.InSync, CanStop: b.CanStop, Because: b.Because, ClockProblem: b.ClockProblem, Facts: nodeinfo.Decode(b.Facts),
			Usage: usageOf(&b.Load), Repair: (*admin.BrokerRepair)(b.Repair), RepairHeldUntil: b.RepairHeldUntil,
		})
	}
	for i := range s.Groups {
		g := &s.Groups[i]
		group := admin.ClusterGroup{Group: g.ID, Target: g.Target, Leader: g.Leader, Term: g.Term, Members: []admin.ClusterMember{}, Next: g.Next}
		for _, m := range g.Members {
			group.Members = append(group.Members, admin.ClusterMember(m))
		}
		out.Groups = append(out.Groups, group)
	}
	for _, d := range s.Diverged {
		out.Diverged = append(out.Diverged, admin.DivergedReplica(d))
	}
	for _, m := range s.Moves {
		out.Moves = append(out.Moves, admin.ClusterMove{
			Name:  admin.Name{Tenant: m.Stream.Tenant, Namespace: m.Stream.Namespace, Stream: m.Stream.Stream},
			Shard: m.Shard, From: m.From, To: m.To, Problem: m.Problem,
		})
	}
	return out
}

// Metrics returns the cluster's state for a scrape.
func (a Cluster) Metrics() metrics.ClusterState {
	var out metrics.ClusterState
	st := a.Cluster.LastStatus()
	out.Diverged = len(st.Diverged)
	for _, b := range st.Brokers {
		if b.Up {
			out.BrokersUp++
		} else {
			out.BrokersDown++
		}
		if b.Draining || b.Cordoned {
			out.Draining++
		}
	}
	for _, g := range a.Cluster.State().Groups() {
		q, here := a.Cluster.Group(g.ID)
		if !here {
			continue
		}
		s := q.State()
		switch {
		case s.Leading:
			out.Leading++
		case s.Voter:
			out.Following++
		default:
			out.Learning++
		}
		if !s.LeaderKnown {
			out.Leaderless++
		}
		if s.Stuck != nil {
			out.Stuck++
		}
		out.Unapplied = max(out.Unapplied, s.Commit-min(s.Applied, s.Commit))
	}
	return out
}
