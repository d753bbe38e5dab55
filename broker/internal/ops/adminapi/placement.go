package adminapi

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/placement"
)

// maxDrainBlocked limits the causes of a blocked drain that a cluster status lists for each broker.
const maxDrainBlocked = 10

// Rebalance implements admin.Placement.
func (a Cluster) Rebalance(ctx context.Context, dryRun bool) (admin.Rebalance, error) {
	// The state is read before the plan, so that a request that has ended is never reported with its earlier moves.
	st, err := a.Cluster.LatestState(ctx)
	if err != nil {
		return admin.Rebalance{}, adminError(err)
	}
	plan, err := a.Cluster.Rebalance(ctx, dryRun)
	if err != nil {
		return admin.Rebalance{}, adminError(err)
	}
	out := admin.Rebalance{
		Rebalancing: rebalancingOf(st, time.Now()), Settled: plan.Settled(), Ratio: plan.Ratio, PlannedRatio: plan.PlannedRatio,
		Moves: make([]admin.RebalanceMove, 0, len(plan.Moves)),
	}
	for i := range plan.Moves {
		m := &plan.Moves[i]
		out.Moves = append(out.Moves, admin.RebalanceMove{
			Kind: string(m.Kind), Stream: admin.Name(m.Stream), Shard: m.Shard, Group: m.Group, From: m.From, To: m.To,
			Bytes: m.Bytes, CopiedBytes: m.Copied, Traffic: m.Traffic, DropsRecords: m.DropsRecords,
			Reason: string(m.Reason), State: string(m.State), Problem: m.Cause,
		})
	}
	for _, l := range plan.Limits {
		out.Limits = append(out.Limits, admin.RebalanceLimit{Kind: string(l.Kind), Broker: l.Broker, Message: l.Message})
	}
	return out, nil
}

// StartRebalance implements admin.Placement.
func (a Cluster) StartRebalance(ctx context.Context) error {
	return adminError(a.Cluster.StartRebalance(ctx))
}

// CancelRebalance implements admin.Placement.
func (a Cluster) CancelRebalance(ctx context.Context) error {
	return adminError(a.Cluster.CancelRebalance(ctx))
}

// PinShard implements admin.Placement.
func (a Cluster) PinShard(ctx context.Context, name admin.Name, shard uint32, req admin.PinRequest) error {
	return adminError(a.Cluster.PinShard(ctx, name.CatalogName(), shard, req.To, req.DropRecords))
}

// UnpinShard implements admin.Placement.
func (a Cluster) UnpinShard(ctx context.Context, name admin.Name, shard uint32) error {
	return adminError(a.Cluster.UnpinShard(ctx, name.CatalogName(), shard))
}

// PinLeader implements admin.Placement.
func (a Cluster) PinLeader(ctx context.Context, group uint32, to string) error {
	return adminError(a.Cluster.PinLeader(ctx, group, to))
}

// UnpinLeader implements admin.Placement.
func (a Cluster) UnpinLeader(ctx context.Context, group uint32) error {
	return adminError(a.Cluster.UnpinLeader(ctx, group))
}

func rebalancingOf(st *catalog.State, now time.Time) admin.Rebalancing {
	r := st.Rebalancing()
	out := admin.Rebalancing{Automatic: !r.Disabled}
	if now.Before(r.PausedUntil) {
		out.PausedUntil = r.PausedUntil
	}
	if r.Request.ID != 0 {
		out.Request = new(admin.RebalanceRequest(r.Request))
	}
	return out
}

func usageOf(l *placement.BrokerLoad) *admin.BrokerUsage {
	if !l.Measured {
		return nil
	}
	return &admin.BrokerUsage{
		IngressRate: l.In, EgressRate: l.Out, Steady: l.Steady, StoredBytes: l.Bytes, DiskTotal: l.DiskTotal, DiskFree: l.DiskFree,
		MemoryFull: !l.HasMemory(0),
	}
}

// addPlacement adds the state of rebalancing and the groups' pins to a status.
func addPlacement(out *admin.ClusterStatus, st *catalog.State) {
	out.Rebalancing = new(rebalancingOf(st, time.Now()))
	for i := range out.Groups {
		g, _ := st.Group(out.Groups[i].Group)
		out.Groups[i].Pin, out.Groups[i].Pending = g.Pin, g.Pending
	}
}

// addBlockedDrains explains why brokers cannot finish draining. It uses the brokers' periodic measurements, because
// clients poll the status throughout a drain, and a new measurement is a call to every broker.
func addBlockedDrains(brokers []admin.ClusterBroker, c *cluster.Cluster) {
	if isDraining(brokers) {
		addBlockedMoves(brokers, new(c.LastPlan()))
	}
}

func isDraining(brokers []admin.ClusterBroker) bool {
	return slices.ContainsFunc(brokers, func(b admin.ClusterBroker) bool { return (b.Draining || b.Cordoned) && b.Holds() })
}

func addBlockedMoves(brokers []admin.ClusterBroker, plan *placement.Rebalance) {
	for i := range brokers {
		if b := &brokers[i]; b.Draining || b.Cordoned {
			b.DrainBlocked = describeBlockedMoves(plan.Moves, b.Node)
		}
	}
}

// describeBlockedMoves returns one text for each cause that blocks moves from a broker.
func describeBlockedMoves(moves []placement.Move, from string) (texts []string) {
	var causes []string
	subjects := make(map[string][]string) // by cause
	for i := range moves {
		m := &moves[i]
		if m.State != placement.MoveBlocked || m.From != from {
			continue
		}
		if subjects[m.Cause] == nil {
			if len(causes) == maxDrainBlocked {
				continue
			}
			causes = append(causes, m.Cause)
		}
		subject := fmt.Sprintf("group %d", m.Group)
		if m.Kind == placement.MoveOfShard {
			subject = fmt.Sprintf("shard %d of %s", m.Shard, m.Stream.Display())
		} else if slices.Contains(subjects[m.Cause], subject) { // its replica and its leadership
			continue
		}
		subjects[m.Cause] = append(subjects[m.Cause], subject)
	}
	for _, cause := range causes {
		texts = append(texts, blockedText(subjects[cause])+": "+cause)
	}
	return texts
}

func blockedText(subjects []string) string {
	const maxNamed = 3
	last := len(subjects) - 1
	switch {
	case last == 0:
		return subjects[0] + " is blocked"
	case last < maxNamed:
		return strings.Join(subjects[:last], ", ") + " and " + subjects[last] + " are blocked"
	}
	return fmt.Sprintf("%s and %d more are blocked", strings.Join(subjects[:maxNamed], ", "), len(subjects)-maxNamed)
}
