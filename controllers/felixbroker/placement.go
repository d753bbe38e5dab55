package felixbroker

import (
	"context"
	"fmt"
	"slices"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/autoscale"
	"felix.dev/felix/controllers/fleet"
	"felix.dev/felix/controllers/plan"
)

// rebalanceTimeout limits the wait for a rebalance plan. It is well below maxSnapshotAge.
const rebalanceTimeout = 5 * time.Second

// observePlacement reads the brokers' rebalance plan for the autoscaler. A failure does not fail the reconcile.
func observePlacement(ctx context.Context, cluster fleet.Cluster, s *snapshot) *autoscale.Placement {
	rebalancer, ok := cluster.(fleet.Rebalancer)
	switch {
	case s.cluster == nil:
		return &autoscale.Placement{Unknown: true}
	case !ok || !plan.SupportsRebalancing(s.cluster):
		return &autoscale.Placement{Unsupported: true}
	}
	ctx, cancel := context.WithTimeout(ctx, rebalanceTimeout)
	defer cancel()
	rebalance, err := rebalancer.Rebalance(ctx, false)
	if err != nil {
		logIncomplete(ctx, fmt.Errorf("read the rebalance plan: %w", err))
		return &autoscale.Placement{Unknown: true}
	}
	return placementOf(s, &rebalance)
}

// placementOf converts a rebalance plan. Drains, repairs and failing moves do not count as a rebalance, because a
// scale-up may be what they need.
func placementOf(s *snapshot, rebalance *admin.Rebalance) *autoscale.Placement {
	p := &autoscale.Placement{Rebalancing: slices.ContainsFunc(rebalance.Moves, func(m admin.RebalanceMove) bool {
		return m.State != admin.MoveBlocked && m.Problem == "" && m.Reason != "drain" && m.Reason != "repair"
	})}
	for _, l := range rebalance.Limits {
		limit := autoscale.Limit{Kind: l.Kind}
		for i := range s.pods {
			b := plan.BrokerOf(s.cluster, s.pods[i].Name)
			if b == nil || b.Node != l.Broker {
				continue
			}
			limit.Pod = s.pods[i].Name
			// The rebalance for a new broker starts as soon as that broker has measured its load.
			p.Rebalancing = p.Rebalancing || l.Kind == admin.LimitPaused && b.Up && b.Usage != nil && !b.Usage.Steady
		}
		p.Limits = append(p.Limits, limit)
	}
	// A copy cannot be confirmed while its owner is down. A draining broker's disk is about to be removed.
	p.Cleaning = !slices.ContainsFunc(s.cluster.Brokers, func(b admin.ClusterBroker) bool { return !b.Up }) &&
		slices.ContainsFunc(s.cluster.Brokers, func(b admin.ClusterBroker) bool {
			return !b.Draining && b.Facts != nil && b.Facts.UnconfirmedCopies > 0
		})
	return p
}
