package fleet

import (
	"context"

	"felix.dev/felix/broker/admin"
)

// Rebalancer is implemented by a Cluster that can report its rebalance plan.
type Rebalancer interface {
	Rebalance(ctx context.Context, dryRun bool) (admin.Rebalance, error)
}

var _, _ Rebalancer = (*clusterClient)(nil), (*admin.Client)(nil)

func (c *clusterClient) Rebalance(ctx context.Context, dryRun bool) (r admin.Rebalance, err error) {
	err = c.read(ctx, func(ctx context.Context, a *admin.Client) error {
		r, err = a.Rebalance(ctx, dryRun)
		return err
	})
	return r, err
}
